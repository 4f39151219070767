"""The place of a waiting job in its queue, and when it starts."""

from collections.abc import Sequence
from functools import cache, cached_property, partial
from math import inf
from typing import Final

from springtide.base.timestamps import parse_timestamp
from springtide.engine.kueue.forecast import Forecast
from springtide.engine.kueue.scheduler import Entry, QueueState, queue_order
from springtide.model.admission import Race, Wait
from springtide.model.kueue import Workload
from springtide.model.step import Step
from springtide.state.kueue.jobs import workload_finder
from springtide.state.kueue.queues import KueueQueues
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s import schema

LIMIT_S_MAX: Final = 365 * 24 * 3600
"""A longer time limit only stands for none."""


class WaitingLine:
    """The `waiting` entries of all queues, once Kueue has admitted what it can."""

    def __init__(
        self, decoded: DecodedInput, queues: KueueQueues, waiting: Sequence[Entry]
    ) -> None:
        self._decoded = decoded
        self._queues = queues
        self._waiting = waiting
        self._jobs = {
            entry.uid: entry.workload
            for entry in decoded.workloads.values()
            if isinstance(entry.workload, schema.Job) and entry.uid
        }
        self._forecast = cache(self._to_forecast)

    def wait_of(self, entry: Entry, now_s: float) -> Wait | None:
        """Return None if the order of the queue is not known."""
        queue = entry.queue
        if (
            queue.spec.orders_by_usage
            or self._queues.blind_spot(queue)
            or queue.node.path[-1].unseen
        ):
            return None
        forecast = self._forecast(queue.arena)
        returning = [
            workload
            for workload, other in self._in_backoff
            if other is queue and queue_order(workload) < queue_order(entry.workload)
        ]
        before = sorted((*forecast.ahead(entry), *returning), key=queue_order)
        ahead = tuple(workload.label for workload in before)
        is_fair = any(other.shares_fairly or other.spec.orders_by_usage for other in queue.tree)
        if is_fair or returning:
            return Wait(ahead=ahead)
        # What else has to pass before a job starts has no time limit.
        is_open = queue.spec.checks or self._queues.config.blocks_until_ready
        end_of = partial(self._end_s, now_s)
        rivals = [item.workload for item in forecast.rivals(entry)]
        must_end = forecast.must_end(entry)
        # Nor has a rival without one that may take its room, or a job that returns from a backoff.
        is_open = is_open or (not must_end and any(end_of(item, now_s) == inf for item in rivals))
        is_open = is_open or any(other.arena is queue.arena for _, other in self._in_backoff)
        start_s = None if is_open else forecast.latest_start_s(entry, now_s, end_of)
        return Wait(
            is_bound=not rivals,
            ahead=ahead,
            must_end=tuple(workload.label for workload in must_end),
            latest_start_s=start_s,
            within_s=(start_s or now_s) - now_s,
        )

    @cached_property
    def _in_backoff(self) -> list[tuple[Workload, QueueState]]:
        """Return the Workloads that Kueue has evicted and will queue again, with their queues."""
        workloads = self._queues.objects.workloads
        held = (
            w for w in workloads if w.refusal and w.evicted_at and w.is_active and not w.has_quota
        )
        queues = ((item, self._queues.resolve(item.namespace, item.queue)) for item in held)
        return [(item, queue) for item, queue in queues if isinstance(queue, QueueState)]

    def race_of(self, preemptor: Entry) -> Race | None:
        more, winner = self._forecast(preemptor.queue.arena).race(preemptor)
        names = tuple(item.full_label for item in more)
        return (
            Race(victims=names, winner=winner.label if winner else "") if more or winner else None
        )

    def admitted_without(self, ended: Sequence[Workload]) -> list[Entry]:
        """Return the entries that are admitted once these Workloads have ended."""
        queues = (self._queues.states.get(item.cluster_queue) for item in ended)
        arenas = dict.fromkeys(queue.arena for queue in queues if queue)
        return [
            entry for arena in arenas for entry in self._forecast(arena).admitted_without(ended)
        ]

    def _to_forecast(self, arena: object) -> Forecast:
        def competes(queue: QueueState) -> bool:
            return queue.arena is arena

        queues = list(filter(competes, self._queues.states.values()))
        return Forecast(queues, (entry for entry in self._waiting if competes(entry.queue)))

    def _end_s(self, now_s: float, workload: Workload, start_s: float | None) -> float:
        due_s = self._due_s(workload, start_s)
        is_stuck = id(workload) in self._on_lost_nodes or 0 < due_s < now_s - Step.LEAVE.normal_s
        return inf if is_stuck else due_s

    @cached_property
    def _on_lost_nodes(self) -> set[int]:
        """Return the Workloads that cannot finish, because no kubelet confirms a pod's end."""
        lost = {node.name for node in self._decoded.nodes if not node.is_ready}
        pods = [pod for pod in self._decoded.pods if pod.node_name in lost and not pod.is_finished]
        return set(map(id, map(workload_finder(self._decoded), pods))) if pods else set()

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
                # The Job has failed, and frees its quota, only once its pods have stopped.
                grace_s = job.spec.template.spec.termination_grace_period_seconds or 0
                ends.append(resumed_s + deadline_s + max(0, min(grace_s, LIMIT_S_MAX)))
        return min(ends)

    def _has_checks(self, workload: Workload) -> bool:
        queue = self._queues.resolve(workload.namespace, workload.queue)
        return isinstance(queue, QueueState) and bool(queue.spec.checks)
