"""The scheduling loop of one term as the leader, shared by both modes.

A planned bind stays in `unconfirmed`, and keeps its chips, until the informer shows that its pod is
bound or gone. A slow watch or a lost response therefore cannot cause a chip to be given out twice.

A cycle runs only if the cluster has changed, a write is under way or a timer is due. So whatever
waits in a cycle must set a timer: the engine with its `CycleClock`, and this package with `wake_at`.
"""

import asyncio
from abc import ABC, abstractmethod
from collections import defaultdict
from collections.abc import Awaitable, Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from math import inf
from typing import Final, Never

from springtide.apps.gang_scheduler.absent_workloads import AbsentWorkloads
from springtide.apps.gang_scheduler.context import GangContext, ref_of
from springtide.apps.gang_scheduler.deletion_costs import CostWriter
from springtide.apps.gang_scheduler.deployment_watch import DeploymentWatch
from springtide.apps.gang_scheduler.eviction_log import OPEN_S_MAX, EvictionLog
from springtide.apps.gang_scheduler.evictor import Evictor
from springtide.apps.gang_scheduler.fault_store import FaultStore
from springtide.apps.gang_scheduler.job_tracking import spared_pods
from springtide.apps.gang_scheduler.move_writer import MoveWriter
from springtide.apps.gang_scheduler.owners import group_or_pod, users_object
from springtide.apps.gang_scheduler.planner import Decisions, GangPlanner, Observations, PlannedBind
from springtide.apps.gang_scheduler.pre_pulls import PrePuller
from springtide.apps.gang_scheduler.scale_up_events import ScaleUpEvents
from springtide.apps.gang_scheduler.start_times import StartTimes
from springtide.apps.gang_scheduler.state_store import StateStore
from springtide.apps.gang_scheduler.succeeded_victims import SucceededVictims
from springtide.apps.gang_scheduler.suspensions import Resumptions
from springtide.edge.cluster import ClusterError, MetadataPatch
from springtide.edge.json_log import log_exception
from springtide.engine.gang_scheduler.clock import PERIOD_S
from springtide.engine.gang_scheduler.partial_gangs import FIRST_BIND_ANNOTATION
from springtide.model.event import ObjectReference, RecordEvent
from springtide.model.gang_job import Eviction, EvictionReason, Job
from springtide.model.pod import Pod
from springtide.runtime.events import BACKLOG_MAX, EventRecorder
from springtide.state.cluster_state import ClusterState
from springtide.wire.ascend.keys import FAULT_ANNOTATION

PAUSE_S_MIN: Final = 0.05
RECHECK_S: Final = 30.0
"""One more cycle runs this long after the last change, for work that is rate-limited."""
RESYNC_S: Final = 120.0
"""A cycle runs at least this often, which keeps the times in the stored records recent."""
RETRY_S: Final = 2.0
REQUESTS_MAX: Final = 32
_OWNER_READS_MAX: Final = 4
_EVICT: Final = "evict"
_TELL_OWNER: Final = "owner_event"
_BETWEEN_CYCLES: Final = frozenset({"config_map", "pre_pull", "restore_evictions", "resume"})
"""The operations that are retried without a new cycle."""


class GangController(ABC):
    """Runs cycles and carries out evictions. A subclass gets the planned pods bound."""

    def __init__(self, context: GangContext) -> None:
        self.context = context
        self.planner = GangPlanner(context, self.prepare, self.may_evict)
        self.decisions = Decisions()
        self.unconfirmed: dict[str, PlannedBind] = {}
        self.requests = asyncio.Semaphore(REQUESTS_MAX)
        self._owner_reads = asyncio.Semaphore(_OWNER_READS_MAX)
        self._log = EvictionLog(context, self._tell_owner)
        self._store = StateStore(context, self.planner.scheduler.history, self._log)
        self._absent = AbsentWorkloads(context, self.planner.scheduler.history, self.invalidate)
        self._events = ScaleUpEvents(context)
        self._deployments = DeploymentWatch(moves_replicas=context.config.moves_replicas)
        self._moves = MoveWriter(context, self.record)
        self._faults = FaultStore(context, self.planner.scheduler.history)
        self._recorder = EventRecorder(
            context.cluster, context.wall_clock, component=context.scheduler_name
        )
        self._puller = PrePuller(context, self.planner.scheduler.lookahead.limiter, self.record)
        self._start_times = StartTimes(context.config.previous_node_ttl_s)
        self._costs = CostWriter(context, self.wake_at)
        self._victims = SucceededVictims(context, self._record_event)
        self._evictor = Evictor(context, self._tell_owner)
        self._resumptions = Resumptions(context)
        self._group = asyncio.TaskGroup()
        self._running: set[tuple[str, Hashable]] = set()
        self._order_ns = 0
        self._seen: Observations | None = None
        self._due_s = self._changed_s = -inf

    @abstractmethod
    def prepare(self, job: Job, state: ClusterState, /) -> Job:
        """Return a pending job as the engine should see it. Runs in the cycle's thread."""

    @abstractmethod
    def may_evict(self, job: Job, /) -> Sequence[EvictionReason]:
        """Return the kinds of eviction that can be carried out for a job. Runs in that thread too."""

    @abstractmethod
    async def act(self) -> None:
        """Carry out `decisions`."""

    @abstractmethod
    async def drain(self) -> None:
        """Wait for the writes that should finish before a shutdown."""

    async def get_ready(self) -> bool:
        """Return whether a cycle may plan on the cache as it is."""
        return True

    def on_bound(self, pod: Pod, bind: PlannedBind) -> None:  # noqa: B027 - optional
        """Handle a planned pod that the cache shows as bound, possibly to another node."""

    async def run(self) -> Never:
        """Schedule until cancelled."""
        try:
            await self._run()
        finally:
            self.context.metrics.clear_gauges()

    async def _run(self) -> Never:
        context, clock = self.context, self.context.clock
        context.informers.on_pod = self._victims.on_pod
        await self._store.restore_cache()
        await self._faults.restore()
        async with self._group:
            self._deployments.start(context.cluster, self._group)
            await self._events.start(self._group)
            while True:
                spent_s = PERIOD_S
                try:
                    if not context.informers.is_stale:
                        spent_s = await self._tick()
                except Exception as error:  # noqa: BLE001 - the top of the loop
                    self._due_s = -inf
                    context.metrics.errors.labels("cycle").inc()
                    log_exception(context.log, "cycle", error)
                left_s = self._due_s - clock.monotonic_s()
                period_s = min(left_s, PERIOD_S) if left_s > 0 else PERIOD_S
                deadline_s = clock.monotonic_s() + period_s
                # The pause lets events accumulate and leaves CPU time for writes.
                pause_s = min(max(4 * spent_s, PAUSE_S_MIN), period_s)
                await asyncio.sleep(PERIOD_S if self.planner.is_recovering else pause_s)
                with suppress(TimeoutError):
                    async with asyncio.timeout(deadline_s - clock.monotonic_s()):
                        await context.informers.changed.wait()
        raise AssertionError("the loop never ends")

    def start(self, operation: str, key: Hashable, work: Callable[[], Awaitable[object]]) -> None:
        """Run a write in the background, unless the same one is running or has just failed."""

        async def run() -> None:
            try:
                await work()
            except ClusterError as error:
                self.context.report_error(operation, error)
                await asyncio.sleep(RETRY_S)
                if operation not in _BETWEEN_CYCLES:
                    self.wake_at(-inf)
            finally:
                self._running.discard((operation, key))

        if (operation, key) not in self._running:
            self._running.add((operation, key))
            self._group.create_task(run())

    def evict(self, evictions: Iterable[Eviction]) -> None:
        """Start to evict the pods that are not evicted yet, job by job."""
        by_job = defaultdict(list)
        for eviction in evictions:
            if (eviction.task.pod.uid, eviction.is_forced) not in self._evictor.evicted:
                by_job[eviction.job].append(eviction)
        for key, victims in by_job.items():
            self.start(_EVICT, key, partial(self._evict, self.decisions.jobs, key, victims))

    async def finish_evictions(self) -> None:
        await self._finish(_EVICT)

    async def publish_evictions(self) -> None:
        """Store the last evictions and record their Events, before a shutdown."""
        self._log.close_older(0)
        await self._store.save_log()
        await self._finish(_TELL_OWNER)

    async def _finish(self, operation: str) -> None:
        while any(name == operation for name, _ in self._running):  # noqa: ASYNC110 - rare
            await asyncio.sleep(PAUSE_S_MIN)

    def annotate(self, pod: Pod, key: str, value: str | None) -> None:
        """Set or remove an annotation, unless the pod is already like that."""
        if pod.annotations.get(key) != value:
            write = partial(self.context.cluster.patch, ref_of(pod), MetadataPatch({key: value}))
            self.start("annotate", (pod.uid, key), write)

    def record(self, job: Job, reason: str, message: str, *, is_warning: bool = True) -> None:
        """Log a decision, and record it as an Event on the PodGroup, or else on a pod."""
        pod = (*job.pending, *job.tasks, *job.terminating, *job.failed)[0].pod
        event = _event(group_or_pod(job, pod), reason, message, is_warning=is_warning)
        self._record_event(job.key, event)

    def _tell_owner(self, job: Job, pod: Pod, reason: str, message: str) -> None:
        """Log a warning, and record an Event on an evicted pod's workload, which outlasts it."""

        async def tell() -> None:
            async with self._owner_reads:
                subject = await users_object(self.context, job, pod)
            event = _event(subject, reason, message, is_warning=True)
            await self._recorder.record(event, lambda call: call)

        self.context.log("job", job=job.key, reason=reason, message=message)
        if len(self._running) < BACKLOG_MAX:
            self.start(_TELL_OWNER, (pod.uid, message), tell)

    def _record_event(self, job_key: str, event: RecordEvent) -> None:
        self.context.log("job", job=job_key, reason=event.reason, message=event.message)
        if len(self._running) < BACKLOG_MAX:
            self.start("event", event, partial(self._recorder.record, event, lambda call: call))

    def next_order(self) -> str:
        """Return the next `predicate-time` value. The device plugin serves the lowest first."""
        self._order_ns = max(self._order_ns + 1, int(self.context.wall_clock.unix_s() * 1e9))
        return str(self._order_ns)

    def wake_at(self, at_s: float) -> None:
        """Ask for a cycle at a monotonic time. Each cycle resets the timer, so ask in each."""
        self._due_s = min(self._due_s, at_s)

    def invalidate(self) -> None:
        """Run a cycle at once, even if the cluster has not changed."""
        self._seen = None
        self.context.informers.changed.set()

    async def _tick(self) -> float:
        """Run a cycle if one is due, and return the time spent on planning for a changed cluster."""
        informers, spent_s = self.context.informers, 0.0
        # Apply the buffered events first: the cache must not change while the thread reads it.
        seen = Observations(
            informers.flush().version,
            informers.unreadable_pods,
            self._events.scale_ups(),
            self._deployments.deployments(),
            self._deployments.update_bounds(),
        )
        for uid, resume in self._resumptions.writes():
            self.start("resume", uid, resume)
        if seen != self._seen:
            self._seen, self._changed_s = seen, self.context.clock.monotonic_s()
            spent_s = await self._cycle(seen)
        elif self.context.clock.monotonic_s() >= self._due_s:
            await self._cycle(seen)
        else:
            self._publish()
        # These follow up on the last cycle, with timers of their own.
        for key, write in self._puller.writes(self.decisions):
            self.start("pre_pull", key, write)
        for owner, read in self._absent.reads(self.decisions.absent):
            self.start("read_owner", owner, read)
        for victim, check in self._victims.checks():
            self.start("read_owner", victim, check)
        return spent_s

    async def _cycle(self, seen: Observations) -> float:
        """Plan and act, and return the time spent on planning."""
        context, started_s = self.context, self.context.clock.monotonic_s()
        cache, earlier = context.informers.cache, self.decisions.result
        self._due_s = started_s + RESYNC_S
        # 1. Drop the binds that the cache shows as settled; the plan holds chips for all others.
        now_s = context.wall_clock.unix_s()
        self._confirm_binds(now_s)
        if not await self.get_ready():
            self._seen = None
            return 0
        self._absent.forget_ended()
        for kind, seconds in self._start_times.finished(cache.pods, now_s):
            context.metrics.time_to_run.labels(kind).observe(seconds)
        # 2. Plan in a thread, so that the lease, the probes and running writes go on.
        plan = partial(self.planner.plan, seen, list(self.unconfirmed.values()), now_s)
        thread = asyncio.ensure_future(context.offload(plan))
        try:
            self.decisions = await asyncio.shield(thread)
        finally:
            await asyncio.wait([thread])  # The cache must not be flushed while it is in use.
        spent_s = context.clock.monotonic_s() - started_s
        context.metrics.cycle.observe(spent_s)
        result = self.decisions.result
        self.wake_at(started_s + result.due_s - now_s)
        # A cycle can change what the next one decides, as when a claim ends that has barred a job.
        is_new = result.waiting != earlier.waiting or result.claims != earlier.claims
        if is_new or self.decisions.is_busy:
            self._due_s, self._changed_s = -inf, started_s
        elif started_s < self._changed_s + RECHECK_S:
            self.wake_at(self._changed_s + RECHECK_S)
        # 3. Record the binds before any is sent, so that the next cycle cannot give their chips away.
        self.unconfirmed |= self.decisions.binds
        self._evictor.evicted &= {(e.task.pod.uid, e.is_forced) for e in result.evictions}
        self._start_times.note_evictions(result.evictions, self.decisions.jobs, now_s)
        self._victims.follow(result.evictions)
        # 4. Mark the faulty pods that their own operator restarts, and unmark those of gangs that
        #    have started. Both modes do this alike.
        for task, fault in result.external_faults:
            self.annotate(task.pod, FAULT_ANNOTATION, f"Unhealthy-{fault}")
        for task in result.outdated_marks:
            self.annotate(task.pod, FIRST_BIND_ANNOTATION, None)
        # 5. Publish after the thread has ended, because it changes the affinity cache, and before
        #    acting, which may wait for binds.
        self._store.invalidate()
        self._faults.update(self.decisions)
        self._publish()
        # 6. Evict, and bind the pods or offer their nodes to Volcano. Spared pods go first, or an
        #    eviction that keeps failing would keep them untracked.
        self._track_spared_pods()
        await self.act()
        # 7. Prepare the nodes of the gangs that still wait.
        for name, work in self._costs.writes(self.decisions):
            self.start("deletion_cost", name, work)
        for uid, write in self._moves.writes(self.decisions):
            self.start("move", uid, write)
        return spent_s

    def _publish(self) -> None:
        if not self._log.is_restored:
            self.start("restore_evictions", "", self._log.restore)
        self._log.close_older(OPEN_S_MAX)
        for key in self._store.changes(self.decisions, self._problems()):
            self.start("config_map", key, partial(self._store.write, key))
        if self._faults.is_outdated:
            self.start("config_map", "faults", self._faults.write)

    def _problems(self) -> Iterator[str]:
        """Yield the problems that arise outside a cycle."""
        for source in (self._events, self._costs, self._deployments):
            yield from source.problems
        yield from self.context.informers.kueue_problems()

    def _confirm_binds(self, now_s: float) -> None:
        cache = self.context.informers.cache
        for uid, bind in list(self.unconfirmed.items()):
            pod, node = cache.pods.get(bind.assignment.task.pod.key), bind.assignment.node
            if pod is None or pod.uid != uid or node not in cache.nodes:
                del self.unconfirmed[uid]
            elif pod.node_name or pod.is_terminating or pod.is_finished:
                del self.unconfirmed[uid]
                if pod.node_name == node:
                    self.context.metrics.count_bound(bind.assignment, has_images=bind.has_images)
                    job = self.decisions.jobs.get(bind.assignment.job)
                    self._start_times.note_bound(bind.assignment, job, now_s)
                if pod.node_name:
                    self.on_bound(pod, bind)

    def _track_spared_pods(self) -> None:
        """Let Jobs count their spared pods again, never while the same job is being evicted."""
        evicted = {uid for uid, _ in self._evictor.evicted}
        for spared in spared_pods(self.decisions.untracked, self.decisions.jobs, evicted):
            self.start(_EVICT, spared.key, partial(self._evictor.track, spared))

    async def _evict(
        self, jobs: Mapping[str, Job], key: str, evictions: Sequence[Eviction]
    ) -> None:
        job = jobs[key]

        def note(eviction: Eviction) -> None:
            preemptor = jobs.get(eviction.preemptor)
            self._log.note(job, eviction, preemptor.workload if preemptor else eviction.preemptor)

        if evictions[0].preemptor and job.minimum > 1:
            await self._store.save_preemptions()
        await self._evictor.evict(job, evictions, note)
        self._log.close(key)


def _event(subject: ObjectReference, reason: str, message: str, *, is_warning: bool) -> RecordEvent:
    return RecordEvent(
        kind=subject.kind,
        api_version=subject.api_version,
        uid=subject.uid,
        namespace=subject.namespace,
        name=subject.name,
        reason=reason,
        message=message,
        is_warning=is_warning,
    )
