"""What each policy says: asked of Prometheus when it is due, judged, and told to whoever wants to know."""

import asyncio
from collections import Counter
from collections.abc import Callable, Iterable
from typing import Final, Literal, Protocol, TypeAlias, get_args

import msgspec

from springtide.replicas.engine.config import policies, query_config
from springtide.replicas.engine.members import expected_reporters
from springtide.replicas.engine.poll_schedule import next_pull_ms, received_ago_ms_max
from springtide.replicas.engine.queries import joint_query
from springtide.replicas.engine.rows import rows_of
from springtide.replicas.engine.validity import (
    PolicyValues,
    UnknownValue,
    ValidityContext,
    validate_result,
)
from springtide.replicas.member.callbacks import Callback
from springtide.replicas.member.context import MemberContext
from springtide.replicas.member.events import InputUnknown
from springtide.replicas.member.snapshot import PolicySnapshot
from springtide.replicas.model.member import Member
from springtide.replicas.model.policy import MetricPolicy
from springtide.replicas.model.query_result import (
    QueryRejected,
    QueryResult,
    QuerySucceeded,
    Unreachable,
)
from springtide.replicas.model.settings import ReplicaSettings

CONCURRENCY_MAX: Final = 16
"""So many policies are asked for at a time."""
MARGIN_MS: Final = 1_000

PollEvent: TypeAlias = Literal["instant", "range", "error", "warning", "ready"]


class Metrics(Protocol):
    """Answers queries; it never raises."""

    async def answer(self, text: str) -> QueryResult:
        """Return what a query comes to now."""
        ...


class NoMetrics:
    """There is no Prometheus: every metric is unknown."""

    async def answer(self, text: str) -> QueryResult:
        """Return that nobody can be asked."""
        del text
        return Unreachable("no address of Prometheus is configured")


class PollResult(msgspec.Struct, frozen=True, kw_only=True):
    """An answer, and when it came by both clocks."""

    answer: QueryResult
    at_ms: int
    steady_ms: int
    members_expected: int


class PolicySubscription(msgspec.Struct, frozen=True):
    """A callback of the application on a policy; an active one has it pulled even without leading."""

    moment: PollEvent
    callback: Callback
    is_active: bool


class PolicyPull:
    """One policy, its last answer, and when it is asked for next."""

    def __init__(self, policy: MetricPolicy, query: str) -> None:
        self.policy = policy
        self.query = query
        self.due_ms = 0
        self.came: PollResult | None = None
        self.judged: PolicyValues | None = None
        self.is_ready = False
        self.unknown: Counter[str] = Counter()
        self.subscribed: list[PolicySubscription] = []
        self._known: tuple[PollResult | None, PolicyValues | None] = (None, None)
        self._shown: PolicySnapshot | None = None

    @property
    def is_active(self) -> bool:
        """Return whether the application wants it pulled whoever leads."""
        return any(each.is_active for each in self.subscribed)

    def on(
        self, moment: PollEvent, callback: Callback, *, is_active: bool = False
    ) -> Callable[[], None]:
        """Tell a callback of this moment from now on; the answer ends that."""
        if moment not in get_args(PollEvent):
            raise ValueError(f'"{moment}" is none of {", ".join(get_args(PollEvent))}.')
        one = PolicySubscription(moment, callback, is_active)
        self.subscribed.append(one)

        def end() -> None:
            if one in self.subscribed:
                self.subscribed.remove(one)

        return end

    def shown(self) -> PolicySnapshot:
        """Return what is known of it; made anew only after another answer or verdict."""
        known = (self.came, self.judged)
        if self._shown is None or any(a is not b for a, b in zip(self._known, known, strict=True)):
            self._known, self._shown = known, self._made()
        return self._shown

    def _made(self) -> PolicySnapshot:
        came, judged, policy = self.came, self.judged, self.policy
        values = () if came is None else _values(came.answer, policy)
        up = judged.up if judged is not None else None
        down = judged.down if judged is not None else None
        return PolicySnapshot(
            name=policy.name,
            query=self.query,
            value=values[0] if values else None,
            pulled_ms=came.at_ms if came is not None else None,
            up_unknown=up.label if isinstance(up, UnknownValue) else "",
            down_unknown=down.label if isinstance(down, UnknownValue) else "",
            words=down.words if isinstance(down, UnknownValue) else "",
            is_checked=policy.is_checked,
            up_per_replica=policy.up_per_replica,
            down_per_replica=policy.down_per_replica,
            unknown_counts=dict(self.unknown),
        )


def _values(answer: QueryResult, policy: MetricPolicy) -> tuple[float, ...]:
    if not isinstance(answer, QuerySucceeded):
        return ()
    return tuple(float(each) for each in rows_of(answer, policy.reduction).values)


class MetricPoller:
    """All policies of a workload."""

    def __init__(
        self,
        context: MemberContext,
        metrics: Metrics,
        *,
        drawn: Callable[[], int],
        policies_of: Callable[[ReplicaSettings], Iterable[MetricPolicy]] = policies,
    ) -> None:
        self._context = context
        self._metrics = metrics
        self._drawn = drawn
        self._policies_of = policies_of
        self.members: tuple[Member, ...] = ()
        self.clock_offset_ms: int | None = None
        self.pulls: dict[str, PolicyPull] = {}
        self.reload()

    def reload(self) -> None:
        """Take the policies of the settings; what the application subscribed to by name stays."""
        before, self.pulls = self.pulls, {}
        for policy in self._policies_of(self._context.settings):
            pull = self.add(policy)
            known = before.get(policy.name)
            if known is not None:
                pull.subscribed, pull.unknown = known.subscribed, known.unknown

    def add(self, policy: MetricPolicy) -> PolicyPull:
        """Take one policy more, in the place of one of the same name."""
        namespace = self._context.identity.namespace
        shared = msgspec.structs.replace(query_config(self._context.settings), namespace=namespace)
        pull = PolicyPull(policy, joint_query(policy, shared))
        self.pulls = {**self.pulls, policy.name: pull}
        return pull

    def begin(self) -> None:
        """Ask for everything anew: this member leads."""
        for pull in self.pulls.values():
            pull.came, pull.judged, pull.is_ready, pull.due_ms = None, None, False, 0

    @property
    def is_whole(self) -> bool:
        """Return whether every policy was answered since the beginning, whatever the answer was."""
        return all(each.came is not None for each in self.pulls.values())

    def due_ms(self, *, is_leader: bool) -> int | None:
        """Return when somebody has to be asked next."""
        wanted = [each.due_ms for each in self.pulls.values() if is_leader or each.is_active]
        return min(wanted, default=None)

    async def pull_due(self, *, is_leader: bool) -> None:
        """Ask for what is due, some at a time."""
        now_ms = self._context.times.steady_ms()
        due = [
            each
            for each in self.pulls.values()
            if each.due_ms <= now_ms and (is_leader or each.is_active)
        ]
        turns = asyncio.Semaphore(CONCURRENCY_MAX)
        async with asyncio.TaskGroup() as group:
            for each in due:
                group.create_task(self._pull(each, turns))

    def judged(self) -> dict[str, PolicyValues]:
        """Return what every answered policy says now: an answer grows old."""
        now_ms = self._context.times.steady_ms()
        found = {}
        for name, pull in self.pulls.items():
            if pull.came is not None:
                pull.judged = self._judge(pull, pull.came, now_ms)
                found[name] = pull.judged
        return found

    async def _pull(self, pull: PolicyPull, turns: asyncio.Semaphore) -> None:
        settings, times = self._context.settings.pull, self._context.times
        async with turns:
            asked_ms = times.steady_ms()
            pull.due_ms = asked_ms + settings.interval_ms
            try:
                async with asyncio.timeout((settings.timeout_ms + MARGIN_MS) / 1000):
                    answer = await self._metrics.answer(pull.query)
            except TimeoutError:
                answer = Unreachable(f"no answer within {settings.timeout_ms / 1000:g} s")
        now_ms = times.steady_ms()
        came = PollResult(
            answer=answer,
            at_ms=times.now_ms(),
            steady_ms=now_ms,
            members_expected=self._members_expected(),
        )
        pull.came, pull.judged = came, self._judge(pull, came, now_ms)
        pull.due_ms = next_pull_ms(
            settings, pull.judged, now_ms=asked_ms, drawn_permille=self._drawn()
        )
        self._note_clock(came)
        await self._tell(pull, came)

    def _members_expected(self) -> int:
        warmup_ms = self._context.settings.labels.init_wait_ms
        return expected_reporters(
            self.members, now_ms=self._context.times.now_ms(), warmup_ms=warmup_ms
        )

    def _judge(self, pull: PolicyPull, came: PollResult, now_ms: int) -> PolicyValues:
        circumstance = ValidityContext(
            now_ms=came.at_ms,
            members_expected=came.members_expected,
            received_ago_ms=now_ms - came.steady_ms,
            received_ago_max_ms=received_ago_ms_max(self._context.settings.pull),
        )
        return validate_result(pull.policy, came.answer, circumstance)

    def _note_clock(self, came: PollResult) -> None:
        if isinstance(came.answer, QuerySucceeded):
            times = [each.samples[-1].at_ms for each in came.answer.series]
            if times:
                self.clock_offset_ms = max(times) - came.at_ms

    async def _tell(self, pull: PolicyPull, came: PollResult) -> None:
        judged = pull.judged
        if judged is not None and isinstance(judged.down, UnknownValue):
            pull.unknown[judged.down.label] += 1
            unknown = judged.down
            self._context.log("input_unknown", policy=pull.policy.name, why=unknown.words)
            await self._context.listeners.tell(
                InputUnknown(policy=pull.policy.name, reason=unknown.label, words=unknown.words)
            )
        for moment, argument in _poll_events(came.answer, pull.policy):
            await self._call(pull, moment, argument)
        if isinstance(came.answer, QuerySucceeded) and not pull.is_ready:
            pull.is_ready = True
            await self._call(pull, "ready", None)

    async def _call(self, pull: PolicyPull, moment: PollEvent, argument: object) -> None:
        arguments = () if argument is None else (argument,)
        for each in list(pull.subscribed):
            if each.moment == moment:
                await each.callback.call(*arguments)


def _poll_events(answer: QueryResult, policy: MetricPolicy) -> list[tuple[PollEvent, object]]:
    """Return what an application is told of an answer: warnings, numbers, series; or what is wrong."""
    if not isinstance(answer, QuerySucceeded):
        why = answer.message if isinstance(answer, QueryRejected) else str(answer)
        return [("error", why)]
    told: list[tuple[PollEvent, object]] = [("warning", each) for each in answer.warnings]
    told.append(("instant", rows_of(answer, policy.reduction).values))
    told.append(("range", answer.series))
    return told


def policy_snapshots(pulls: MetricPoller) -> tuple[PolicySnapshot, ...]:
    """Return what is known of every policy."""
    return tuple(each.shown() for each in pulls.pulls.values())
