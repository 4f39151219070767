"""The place of a waiting job in its queue, and when it starts."""

from collections.abc import Sequence
from functools import cache, partial
from math import inf
from typing import Final

from springtide.base.timestamps import parse_timestamp
from springtide.engine.kueue.forecast import Forecast
from springtide.engine.kueue.scheduler import Entry, QueueState
from springtide.model.admission import Race, Wait
from springtide.model.kueue import Workload
from springtide.state.kueue.queues import KueueQueues
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s import schema

LIMIT_S_MAX: Final = 365 * 24 * 3600
"""A longer time limit only stands for none."""
STOP_S_MAX: Final = 15 * 60
"""A Workload that still has its quota this long after it had to stop is stuck."""


class WaitingLine:
    """The `waiting` entries of all queues, once Kueue has admitted what it can."""

    def __init__(
        self, decoded: DecodedInput, queues: KueueQueues, waiting: Sequence[Entry]
    ) -> None:
        self._queues = queues
        self._waiting = waiting
        self._jobs = {
            entry.uid: entry.workload
            for entry in decoded.workloads.values()
            if isinstance(entry.workload, schema.Job) and entry.uid
        }
        times = (
            time
            for item in queues.objects.workloads
            for time in (item.queued, item.admitted_at, item.evicted_at)
        )
        self._newest_s = parse_timestamp(max(times, default=""))
        self._forecast = cache(self._to_forecast)

    def wait_of(self, entry: Entry, now_s: float) -> Wait | None:
        """Return None if the order of the queue is not known."""
        queue, now_s = entry.queue, max(now_s, self._newest_s)
        if (
            queue.spec.orders_by_usage
            or self._queues.blind_spot(queue)
            or queue.node.path[-1].unseen
        ):
            return None
        forecast = self._forecast(queue.arena)
        ahead = tuple(workload.label for workload in forecast.ahead(entry))
        if any(other.shares_fairly or other.spec.orders_by_usage for other in queue.tree):
            return Wait(ahead=ahead)
        # What else has to pass before a job starts has no time limit.
        is_open = queue.spec.checks or self._queues.config.blocks_until_ready
        end_of = partial(self._end_s, now_s)
        start_s = None if is_open else forecast.latest_start_s(entry, now_s, end_of)
        return Wait(
            ahead=ahead,
            must_end=tuple(workload.label for workload in forecast.must_end(entry)),
            latest_start_s=start_s,
            within_s=(start_s or now_s) - now_s,
        )

    def race_of(self, preemptor: Entry) -> Race | None:
        more, winner = self._forecast(preemptor.queue.arena).race(preemptor)
        names = tuple(item.full_label for item in more)
        return (
            Race(victims=names, winner=winner.label if winner else "") if more or winner else None
        )

    def _to_forecast(self, arena: object) -> Forecast:
        def competes(queue: QueueState) -> bool:
            return queue.arena is arena

        queues = list(filter(competes, self._queues.states.values()))
        return Forecast(queues, (entry for entry in self._waiting if competes(entry.queue)))

    def _end_s(self, now_s: float, workload: Workload, start_s: float | None) -> float:
        due_s = self._due_s(workload, start_s)
        return inf if 0 < due_s < now_s - STOP_S_MAX else due_s

    def _due_s(self, workload: Workload, start_s: float | None) -> float:
        """Return when Kueue or the Job controller ends a Workload, or infinity."""
        if start_s is None and workload.is_evicted:
            return parse_timestamp(workload.evicted_at)
        if start_s is not None and self._has_checks(workload):
            return inf
        ends = [inf]
        admitted_s = parse_timestamp(workload.admitted_at) if start_s is None else start_s
        if admitted_s and workload.limit_s is not None and workload.limit_s < LIMIT_S_MAX:
            ends.append(admitted_s + workload.limit_s)
        job = self._jobs.get(workload.owner_uids[0]) if workload.owner_uids else None
        deadline_s = job.spec.active_deadline_seconds if job else None
        if job and deadline_s is not None and 0 <= deadline_s < LIMIT_S_MAX:
            # The deadline counts anew whenever the Job is resumed.
            resumed_s = 0 if job.spec.suspend else parse_timestamp(job.status.start_time)
            if resumed_s := (resumed_s if start_s is None else start_s):
                ends.append(resumed_s + deadline_s)
        return min(ends)

    def _has_checks(self, workload: Workload) -> bool:
        queue = self._queues.resolve(workload.namespace, workload.queue)
        return isinstance(queue, QueueState) and bool(queue.spec.checks)
