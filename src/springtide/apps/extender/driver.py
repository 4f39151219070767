"""Drives the `DeviceScheduler` with HTTP requests and cluster events.

Every step is synchronous on the event loop, so no step sees another half done. The commands of a
step run concurrently, and their outcomes come back as further steps.
"""

import asyncio
from collections import Counter
from collections.abc import Callable, Collection, Mapping
from typing import Final

import msgspec

from springtide.apps.extender.api_writer import ApiWriter
from springtide.apps.extender.keyed_lock import KeyedLock
from springtide.apps.extender.metrics import ExtenderMetrics
from springtide.base.clock import Clock, WallClock
from springtide.edge.cluster import ClusterError
from springtide.edge.json_log import Log
from springtide.edge.timeouts import SharedTimeout
from springtide.engine.extender import (
    AdmissionDecision,
    AnswerBind,
    CommandResult,
    Commands,
    DeviceScheduler,
    FilterDecision,
    PatchPod,
    SubmittedPod,
)
from springtide.model.event import RecordEvent
from springtide.model.rejection import parse_reasons
from springtide.wire.extender import (
    SCORE_MAX,
    BindingArguments,
    FilterArguments,
    PreemptionArguments,
)

NO_NODES: Final = "extender args missing both Nodes and NodeNames"
NOT_READY: Final = "the scheduler's node and pod caches have not synced yet"
NOT_LEADER: Final = "this replica is not the leader"
STOPPING: Final = "the scheduler is shutting down"
FILTERING_FAILED: Final = "FilteringFailed"
BIND_TIMED_OUT: Final = (
    "timed out waiting for the node lock or the API server; the bind will be retried"
)


class NodesPassed(msgspec.Struct, frozen=True):
    """The names of the nodes that passed the filter."""

    names: tuple[str, ...]


class NodesRejected(msgspec.Struct, frozen=True):
    """No node passed; `reasons` are by node name."""

    reasons: Mapping[str, str]


class RequestFailed(msgspec.Struct, frozen=True):
    """The request could not be processed."""

    message: str


FilterOutcome = NodesPassed | NodesRejected | RequestFailed


class DriverTimeouts(msgspec.Struct, frozen=True, kw_only=True):
    """How long requests wait for cache sync and for a bind."""

    ready_s: float
    bind_s: float


class SchedulerDriver:
    """Owns the scheduler and the in-flight binds."""

    def __init__(
        self,
        scheduler: DeviceScheduler,
        writer: ApiWriter,
        *,
        clock: Clock,
        wall_clock: WallClock,
        timeouts: DriverTimeouts,
        metrics: ExtenderMetrics,
        log: Log,
    ) -> None:
        self.scheduler = scheduler
        self.metrics = metrics
        self.is_leading = False
        self.holds_lease: Callable[[], bool] = lambda: True
        self.is_stopping = False
        self.ready = asyncio.Event()
        self.leader_callbacks: list[Callable[[], None]] = []
        self._writer = writer
        self._clock = clock
        self._wall_clock = wall_clock
        self._timeouts = timeouts
        self._log = log
        self._pod_locks = KeyedLock()
        self._pending_binds: dict[str, asyncio.Future[str]] = {}
        writer.on_outcome = self._deliver_result
        writer.on_bind_result = self._complete_bind

    @property
    def binds(self) -> int:
        """Return the number of in-flight binds."""
        return len(self._pending_binds)

    def now_s(self) -> float:
        """Return the Unix time."""
        return self._wall_clock.unix_s()

    def submit(self, commands: Commands) -> None:
        """Queue the commands of a step."""
        self._writer.submit(commands)

    def tick(self) -> None:
        """Run the scheduler's periodic work."""
        self.scheduler.is_entitled = self.holds_lease()
        self.submit(self.scheduler.tick(now_s=self.now_s()))

    def set_leading(self, *, is_leading: bool) -> None:
        """Handle a change of leadership."""
        if is_leading == self.is_leading:
            return
        self.is_leading = is_leading
        self._log("leading" if is_leading else "following")
        self.submit(self.scheduler.lead(is_leading=is_leading, now_s=self.now_s()))
        for callback in self.leader_callbacks:
            callback()

    async def filter(self, candidates: FilterArguments) -> FilterOutcome:
        """Choose a node for a pod, reserve its devices and annotate the pod."""
        started_s = self._clock.monotonic_s()
        if not candidates.has_nodes:
            return RequestFailed(NO_NODES)
        unavailable = await self._unavailable_reason()
        if unavailable:
            return RequestFailed(unavailable)
        outcome = await self._filter(candidates, started_s)
        self.metrics.filter_s.observe(self._clock.monotonic_s() - started_s)
        return outcome

    async def _unavailable_reason(self) -> str:
        """Wait for cache sync; return why requests cannot be served, or an empty string."""
        if self.is_stopping:
            return STOPPING
        try:
            if not self.ready.is_set():
                async with asyncio.timeout(self._timeouts.ready_s):
                    await self.ready.wait()
        except TimeoutError:
            return NOT_READY
        # After a stall, the lease may have expired before the elector has reported it.
        return "" if self.is_leading and self.holds_lease() else NOT_LEADER

    async def prioritize(self, candidates: FilterArguments) -> Mapping[str, int] | RequestFailed:
        """Score the candidate nodes."""
        unavailable = await self._unavailable_reason()
        if unavailable:
            return RequestFailed(unavailable)
        scores = self.scheduler.prioritize(candidates.pod, candidates.names, most=SCORE_MAX)
        best = max(scores, key=scores.__getitem__, default="")
        pod = candidates.pod
        self._log("prioritize", pod=pod.key, uid=pod.uid, candidates=len(scores), best=best)
        return scores

    async def preempt(self, arguments: PreemptionArguments) -> list[str] | RequestFailed:
        """Return the nodes on which kube-scheduler may evict its victims."""
        unavailable = await self._unavailable_reason()
        if unavailable:
            return RequestFailed(unavailable)
        pod = arguments.pod
        victims = {
            node: {victim.uid for victim in entry.pods} for node, entry in arguments.victims.items()
        }
        nodes = self.scheduler.preempt(pod, victims, now_s=self.now_s())
        self._log("preempt", pod=pod.key, uid=pod.uid, candidates=len(victims), kept=len(nodes))
        return nodes

    async def _filter(self, candidates: FilterArguments, started_s: float) -> FilterOutcome:
        pod = candidates.pod
        # A client that timed out may retry while its first patch is still in flight.
        async with self._pod_locks.hold(pod.uid):
            before_s = self._clock.monotonic_s()
            decision = self.scheduler.filter(pod, candidates.names, now_s=self.now_s())
            self.metrics.decision_s.observe(self._clock.monotonic_s() - before_s)
            self.submit(decision.commands)
            error = await self._write_reservation(decision)
        outcome = _filter_outcome(candidates, decision, error)
        took_s = self._clock.monotonic_s() - started_s
        self._log_filter(candidates, decision, outcome, took_s=took_s)
        return outcome

    async def _write_reservation(self, decision: FilterDecision) -> str:
        """Write the reservation to its pod. On failure, roll it back and return the error."""
        patch = decision.patch
        if patch is None:
            self.submit(decision.events)
            return decision.error
        try:
            await self._writer.patch(patch)
        except ClusterError as error:
            self.submit(self.scheduler.roll_back(patch.uid))
            self.metrics.patch_failures.inc()
            self.submit((_failure_event(patch, str(error)),))
            return str(error)
        self.submit(decision.events)
        return ""

    def _log_filter(
        self,
        candidates: FilterArguments,
        decision: FilterDecision,
        outcome: FilterOutcome,
        *,
        took_s: float,
    ) -> None:
        reasons = _count_reasons(decision.refusals.values())
        self.metrics.record_filter(_outcome_label(outcome, decision), reasons)
        self._log(
            "filter",
            is_fault=isinstance(outcome, RequestFailed),
            verdict=_outcome_label(outcome, decision),
            pod=candidates.pod.key,
            uid=candidates.pod.uid,
            candidates=len(candidates.names),
            node=decision.node or "",
            reasons=reasons,
            error=outcome.message if isinstance(outcome, RequestFailed) else "",
            took_ms=round(took_s * 1e3, 3),
        )

    async def bind(self, arguments: BindingArguments) -> str:
        """Bind a pod; return the error, or an empty string on success."""
        started_s = self._clock.monotonic_s()
        unavailable = await self._unavailable_reason()
        error = unavailable or await self._bind(arguments)
        took_s = self._clock.monotonic_s() - started_s
        self.metrics.record_bind(took_s, is_bound=not error)
        self._log(
            "bind",
            is_fault=bool(error),
            pod=f"{arguments.namespace}/{arguments.name}",
            uid=arguments.uid,
            node=arguments.node,
            error=error,
            took_ms=round(took_s * 1e3, 3),
        )
        return error

    async def _bind(self, arguments: BindingArguments) -> str:
        in_flight = self._pending_binds.get(arguments.uid)
        if in_flight is not None:
            # A retried call, for example after a broken connection, shares the first one's result.
            return await self._wait_for_bind(in_flight)
        self.scheduler.is_entitled = self.holds_lease()
        commands = self.scheduler.bind(
            uid=arguments.uid,
            namespace=arguments.namespace,
            name=arguments.name,
            node=arguments.node,
            now_s=self.now_s(),
        )
        result: asyncio.Future[str] = asyncio.get_running_loop().create_future()
        self._pending_binds[arguments.uid] = result
        self.submit(commands)
        return await self._wait_for_bind(result)

    async def _wait_for_bind(self, result: asyncio.Future[str]) -> str:
        try:
            with SharedTimeout(self._timeouts.bind_s):
                return await asyncio.shield(result)
        except TimeoutError:
            return BIND_TIMED_OUT

    def _complete_bind(self, result: AnswerBind) -> None:
        future = self._pending_binds.pop(result.uid, None)
        if future is not None and not future.done():
            future.set_result(result.error)

    def _deliver_result(self, bind: str, outcome: CommandResult) -> None:
        self.scheduler.is_entitled = self.holds_lease()
        self.submit(self.scheduler.outcome(bind, outcome, now_s=self.now_s()))

    def admit(self, submitted: SubmittedPod) -> AdmissionDecision:
        """Run admission for a pod. Any replica can do this, at any time."""
        decision = self.scheduler.admit(submitted)
        self.metrics.record_review(decision.code if not decision.is_allowed else 0)
        self._log(
            "webhook",
            pod=submitted.pod.key,
            allowed=decision.is_allowed,
            changed=bool(decision.spec or decision.scheduler_name or decision.environment),
            message=decision.message,
        )
        return decision


def _failure_event(patch: PatchPod, message: str) -> RecordEvent:
    return RecordEvent(
        uid=patch.uid,
        namespace=patch.namespace,
        name=patch.name,
        reason=FILTERING_FAILED,
        message=message,
        is_warning=True,
    )


def _filter_outcome(
    candidates: FilterArguments, decision: FilterDecision, error: str
) -> FilterOutcome:
    if error:
        return RequestFailed(error)
    if decision.passes:
        return NodesPassed(candidates.names)
    if decision.node is not None:
        return NodesPassed((decision.node,))
    if decision.nodes:
        return NodesPassed(decision.nodes)
    return NodesRejected(decision.refusals)


def _outcome_label(outcome: FilterOutcome, decision: FilterDecision) -> str:
    if isinstance(outcome, RequestFailed):
        return "error"
    if decision.passes:
        return "passed"
    if decision.nodes:
        return "offered"
    return "placed" if isinstance(outcome, NodesPassed) else "refused"


def _count_reasons(texts: Collection[str]) -> dict[str, int]:
    """Count the nodes per rejection reason, without device counts or the details after a colon."""
    if not texts:
        return {}
    counts: Counter[str] = Counter()
    for text, nodes in Counter(texts).items():
        for part in text.partition(": ")[0].split(", "):
            counts[next(iter(parse_reasons(part)), part)] += nodes
    return dict(counts)
