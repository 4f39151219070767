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
from springtide.engine.devices.reasons import parse_reasons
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

    why: str


FilterOutcome = NodesPassed | NodesRejected | RequestFailed


class DriverTimeouts(msgspec.Struct, frozen=True, kw_only=True):
    """How long requests wait for cache sync and for a bind."""

    ready_s: float
    bind_s: float


class SchedulerDriver:
    """Owns the scheduler and in-flight binds. `onlookers` are called on leader changes."""

    def __init__(
        self,
        live: DeviceScheduler,
        performer: ApiWriter,
        *,
        clock: Clock,
        calendar: WallClock,
        waits: DriverTimeouts,
        figures: ExtenderMetrics,
        log: Log,
    ) -> None:
        self.live = live
        self.figures = figures
        self.is_leading = False
        self.holds: Callable[[], bool] = lambda: True
        self.is_stopping = False
        self.ready = asyncio.Event()
        self.onlookers: list[Callable[[], None]] = []
        self._performer = performer
        self._clock = clock
        self._wall_clock = calendar
        self._waits = waits
        self._log = log
        self._turns = KeyedLock()
        self._binding: dict[str, asyncio.Future[str]] = {}
        performer.tell = self._deliver_result
        performer.answer = self._answer

    @property
    def binds(self) -> int:
        """Return the number of in-flight binds."""
        return len(self._binding)

    def now_s(self) -> float:
        """Return the Unix time."""
        return self._wall_clock.unix_s()

    def ask(self, commands: Commands) -> None:
        """Queue the commands of a step."""
        self._performer.ask(commands)

    def tick(self) -> None:
        """Run the scheduler's periodic work."""
        self.live.is_entitled = self.holds()
        self.ask(self.live.tick(now_s=self.now_s()))

    def lead(self, *, is_leading: bool) -> None:
        """Handle a change of leadership."""
        if is_leading == self.is_leading:
            return
        self.is_leading = is_leading
        self._log("leading" if is_leading else "following")
        self.ask(self.live.lead(is_leading=is_leading, now_s=self.now_s()))
        for each in self.onlookers:
            each()

    async def filter(self, candidates: FilterArguments) -> FilterOutcome:
        """Choose a node for a pod, reserve its devices and annotate the pod."""
        started_s = self._clock.monotonic_s()
        if not candidates.has_nodes:
            return RequestFailed(NO_NODES)
        unavailable = await self._hindrance()
        if unavailable:
            return RequestFailed(unavailable)
        verdict = await self._filtered(candidates, started_s)
        self.figures.filter_s.observe(self._clock.monotonic_s() - started_s)
        return verdict

    async def _hindrance(self) -> str:
        """Wait for cache sync; return why requests cannot be served, or an empty string."""
        if self.is_stopping:
            return STOPPING
        try:
            if not self.ready.is_set():
                async with asyncio.timeout(self._waits.ready_s):
                    await self.ready.wait()
        except TimeoutError:
            return NOT_READY
        # After a stall, the lease may have expired before the elector has reported it.
        return "" if self.is_leading and self.holds() else NOT_LEADER

    async def prioritize(self, candidates: FilterArguments) -> Mapping[str, int] | RequestFailed:
        """Score the candidate nodes."""
        unavailable = await self._hindrance()
        if unavailable:
            return RequestFailed(unavailable)
        scores = self.live.prioritize(candidates.pod, candidates.names, most=SCORE_MAX)
        best = max(scores, key=scores.__getitem__, default="")
        pod = candidates.pod
        self._log("prioritize", pod=pod.key, uid=pod.uid, candidates=len(scores), best=best)
        return scores

    async def preempt(self, arguments: PreemptionArguments) -> list[str] | RequestFailed:
        """Return the nodes on which kube-scheduler may evict its victims."""
        unavailable = await self._hindrance()
        if unavailable:
            return RequestFailed(unavailable)
        pod = arguments.pod
        victims = {
            node: {victim.uid for victim in each.pods} for node, each in arguments.victims.items()
        }
        nodes = self.live.preempt(pod, victims, now_s=self.now_s())
        self._log("preempt", pod=pod.key, uid=pod.uid, candidates=len(victims), kept=len(nodes))
        return nodes

    async def _filtered(self, candidates: FilterArguments, started_s: float) -> FilterOutcome:
        pod = candidates.pod
        # A client that timed out may retry while its first patch is still in flight.
        async with self._turns.turn(pod.uid):
            before_s = self._clock.monotonic_s()
            filtered = self.live.filter(pod, candidates.names, now_s=self.now_s())
            self.figures.decision_s.observe(self._clock.monotonic_s() - before_s)
            self.ask(filtered.commands)
            why = await self._written(filtered)
        verdict = _verdict(candidates, filtered, why)
        took_s = self._clock.monotonic_s() - started_s
        self._log_filter(candidates, filtered, verdict, took_s=took_s)
        return verdict

    async def _written(self, filtered: FilterDecision) -> str:
        """Write the reservation to its pod. On failure, roll it back and return the error."""
        patch = filtered.patch
        if patch is None:
            self.ask(filtered.events)
            return filtered.error
        try:
            await self._performer.patch(patch)
        except ClusterError as error:
            self.ask(self.live.take_back(patch.uid))
            self.figures.patch_failures.inc()
            self.ask((_failure_event(patch, str(error)),))
            return str(error)
        self.ask(filtered.events)
        return ""

    def _log_filter(
        self,
        candidates: FilterArguments,
        filtered: FilterDecision,
        verdict: FilterOutcome,
        *,
        took_s: float,
    ) -> None:
        reasons = _count_reasons(filtered.refusals.values())
        self.figures.filtered(_outcome_label(verdict, filtered), reasons)
        self._log(
            "filter",
            is_fault=isinstance(verdict, RequestFailed),
            verdict=_outcome_label(verdict, filtered),
            pod=candidates.pod.key,
            uid=candidates.pod.uid,
            candidates=len(candidates.names),
            node=filtered.node or "",
            reasons=reasons,
            error=verdict.why if isinstance(verdict, RequestFailed) else "",
            took_ms=round(took_s * 1e3, 3),
        )

    async def bind(self, arguments: BindingArguments) -> str:
        """Bind a pod; return the error, or an empty string on success."""
        started_s = self._clock.monotonic_s()
        unavailable = await self._hindrance()
        error = unavailable or await self._bound(arguments)
        took_s = self._clock.monotonic_s() - started_s
        self.figures.bound(took_s, is_bound=not error)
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

    async def _bound(self, arguments: BindingArguments) -> str:
        known = self._binding.get(arguments.uid)
        if known is not None:
            # A retried call, for example after a broken connection, shares the first one's result.
            return await self._awaited(known)
        self.live.is_entitled = self.holds()
        commands = self.live.bind(
            uid=arguments.uid,
            namespace=arguments.namespace,
            name=arguments.name,
            node=arguments.node,
            now_s=self.now_s(),
        )
        result: asyncio.Future[str] = asyncio.get_running_loop().create_future()
        self._binding[arguments.uid] = result
        self.ask(commands)
        return await self._awaited(result)

    async def _awaited(self, result: asyncio.Future[str]) -> str:
        try:
            with SharedTimeout(self._waits.bind_s):
                return await asyncio.shield(result)
        except TimeoutError:
            return BIND_TIMED_OUT

    def _answer(self, result: AnswerBind) -> None:
        waiting = self._binding.pop(result.uid, None)
        if waiting is not None and not waiting.done():
            waiting.set_result(result.error)

    def _deliver_result(self, bind: str, outcome: CommandResult) -> None:
        self.live.is_entitled = self.holds()
        self.ask(self.live.outcome(bind, outcome, now_s=self.now_s()))

    def admit(self, submitted: SubmittedPod) -> AdmissionDecision:
        """Run admission for a pod. Any replica can do this, at any time."""
        admitted = self.live.admit(submitted)
        self.figures.admitted(admitted.code if not admitted.is_allowed else 0)
        self._log(
            "webhook",
            pod=submitted.pod.key,
            allowed=admitted.is_allowed,
            changed=bool(admitted.spec or admitted.scheduler_name or admitted.environment),
            message=admitted.message,
        )
        return admitted


def _failure_event(patch: PatchPod, message: str) -> RecordEvent:
    return RecordEvent(
        uid=patch.uid,
        namespace=patch.namespace,
        name=patch.name,
        reason=FILTERING_FAILED,
        message=message,
        is_warning=True,
    )


def _verdict(candidates: FilterArguments, filtered: FilterDecision, why: str) -> FilterOutcome:
    if why:
        return RequestFailed(why)
    if filtered.passes:
        return NodesPassed(candidates.names)
    if filtered.node is not None:
        return NodesPassed((filtered.node,))
    if filtered.nodes:
        return NodesPassed(filtered.nodes)
    return NodesRejected(filtered.refusals)


def _outcome_label(verdict: FilterOutcome, filtered: FilterDecision) -> str:
    if isinstance(verdict, RequestFailed):
        return "error"
    if filtered.passes:
        return "passed"
    if filtered.nodes:
        return "offered"
    return "placed" if isinstance(verdict, NodesPassed) else "refused"


def _count_reasons(texts: Collection[str]) -> dict[str, int]:
    """Count the nodes per rejection reason, without device counts or the details after a colon."""
    if not texts:
        return {}
    counts: Counter[str] = Counter()
    for text, nodes in Counter(texts).items():
        for part in text.partition(": ")[0].split(", "):
            counts[next(iter(parse_reasons(part)), part)] += nodes
    return dict(counts)
