"""Polls Prometheus for each policy, validates the results and notifies subscribers."""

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
MARGIN_MS: Final = 1_000

PollEvent: TypeAlias = Literal["instant", "range", "error", "warning", "ready"]


class Metrics(Protocol):
    """A source of query results."""

    async def answer(self, text: str) -> QueryResult:
        """Run an instant query. Errors are returned, not raised."""
        ...


class NoMetrics:
    """Used without Prometheus: every metric is unknown."""

    async def answer(self, text: str) -> QueryResult:
        del text
        return Unreachable("no Prometheus URL is configured")


class PollResult(msgspec.Struct, frozen=True, kw_only=True):
    """A query result and its arrival in Unix (`at_ms`) and monotonic (`steady_ms`) time."""

    answer: QueryResult
    at_ms: int
    steady_ms: int
    members_expected: int


class PolicySubscription(msgspec.Struct, frozen=True):
    """An active subscription makes followers poll the policy too."""

    moment: PollEvent
    callback: Callback
    is_active: bool


class PolicyPull:
    """A policy with its last result (`came`), validated values (`judged`) and next poll."""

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
        """Whether a subscription requires polling on followers too."""
        return any(each.is_active for each in self.subscribed)

    def on(
        self, moment: PollEvent, callback: Callback, *, is_active: bool = False
    ) -> Callable[[], None]:
        """Subscribe to a poll event; return a function that unsubscribes."""
        if moment not in get_args(PollEvent):
            raise ValueError(f'"{moment}" is not one of {", ".join(get_args(PollEvent))}.')
        one = PolicySubscription(moment, callback, is_active)
        self.subscribed.append(one)

        def end() -> None:
            if one in self.subscribed:
                self.subscribed.remove(one)

        return end

    def shown(self) -> PolicySnapshot:
        """Return a snapshot, cached until the result or its validity changes."""
        known = (self.came, self.judged)
        if self._shown is None or any(a is not b for a, b in zip(self._known, known, strict=True)):
            self._known, self._shown = known, self._made()
        return self._shown

    def _made(self) -> PolicySnapshot:
        polled, judged, policy = self.came, self.judged, self.policy
        values = () if polled is None else _values(polled.answer, policy)
        up = judged.up if judged is not None else None
        down = judged.down if judged is not None else None
        return PolicySnapshot(
            name=policy.name,
            query=self.query,
            value=values[0] if values else None,
            pulled_ms=polled.at_ms if polled is not None else None,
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
        """Rebuild the policies from the settings, keeping subscriptions by name."""
        before, self.pulls = self.pulls, {}
        for policy in self._policies_of(self._context.settings):
            pull = self.add(policy)
            known = before.get(policy.name)
            if known is not None:
                pull.subscribed, pull.unknown = known.subscribed, known.unknown

    def add(self, policy: MetricPolicy) -> PolicyPull:
        """Add a policy, replacing any of the same name."""
        namespace = self._context.identity.namespace
        shared = msgspec.structs.replace(query_config(self._context.settings), namespace=namespace)
        pull = PolicyPull(policy, joint_query(policy, shared))
        self.pulls = {**self.pulls, policy.name: pull}
        return pull

    def begin(self) -> None:
        """Discard all results, so that a new leader polls everything."""
        for pull in self.pulls.values():
            pull.came, pull.judged, pull.is_ready, pull.due_ms = None, None, False, 0

    @property
    def is_whole(self) -> bool:
        """Whether every policy has been polled, successfully or not."""
        return all(each.came is not None for each in self.pulls.values())

    def due_ms(self, *, is_leader: bool) -> int | None:
        """Return the next poll time, if any."""
        wanted = [each.due_ms for each in self.pulls.values() if is_leader or each.is_active]
        return min(wanted, default=None)

    async def pull_due(self, *, is_leader: bool) -> None:
        """Poll the policies that are due, with bounded concurrency."""
        now_ms = self._context.times.steady_ms()
        due = [
            each
            for each in self.pulls.values()
            if each.due_ms <= now_ms and (is_leader or each.is_active)
        ]
        slots = asyncio.Semaphore(CONCURRENCY_MAX)
        async with asyncio.TaskGroup() as group:
            for each in due:
                group.create_task(self._pull(each, slots))

    def judged(self) -> dict[str, PolicyValues]:
        """Revalidate the results, which expire over time, and return them by policy."""
        now_ms = self._context.times.steady_ms()
        found = {}
        for name, pull in self.pulls.items():
            if pull.came is not None:
                pull.judged = self._validate(pull, pull.came, now_ms)
                found[name] = pull.judged
        return found

    async def _pull(self, pull: PolicyPull, slots: asyncio.Semaphore) -> None:
        settings, times = self._context.settings.pull, self._context.times
        async with slots:
            sent_ms = times.steady_ms()
            pull.due_ms = sent_ms + settings.interval_ms
            try:
                async with asyncio.timeout((settings.timeout_ms + MARGIN_MS) / 1000):
                    result = await self._metrics.answer(pull.query)
            except TimeoutError:
                result = Unreachable(f"timed out after {settings.timeout_ms / 1000:g} s")
        now_ms = times.steady_ms()
        polled = PollResult(
            answer=result,
            at_ms=times.now_ms(),
            steady_ms=now_ms,
            members_expected=self._members_expected(),
        )
        pull.came, pull.judged = polled, self._validate(pull, polled, now_ms)
        pull.due_ms = next_pull_ms(
            settings, pull.judged, now_ms=sent_ms, drawn_permille=self._drawn()
        )
        self._note_clock(polled)
        await self._notify(pull, polled)

    def _members_expected(self) -> int:
        warmup_ms = self._context.settings.labels.init_wait_ms
        return expected_reporters(
            self.members, now_ms=self._context.times.now_ms(), warmup_ms=warmup_ms
        )

    def _validate(self, pull: PolicyPull, polled: PollResult, now_ms: int) -> PolicyValues:
        context = ValidityContext(
            now_ms=polled.at_ms,
            members_expected=polled.members_expected,
            received_ago_ms=now_ms - polled.steady_ms,
            received_ago_max_ms=received_ago_ms_max(self._context.settings.pull),
        )
        return validate_result(pull.policy, polled.answer, context)

    def _note_clock(self, polled: PollResult) -> None:
        if isinstance(polled.answer, QuerySucceeded):
            times = [each.samples[-1].at_ms for each in polled.answer.series]
            if times:
                self.clock_offset_ms = max(times) - polled.at_ms

    async def _notify(self, pull: PolicyPull, polled: PollResult) -> None:
        judged = pull.judged
        if judged is not None and isinstance(judged.down, UnknownValue):
            pull.unknown[judged.down.label] += 1
            unknown = judged.down
            self._context.log("input_unknown", policy=pull.policy.name, why=unknown.words)
            await self._context.listeners.tell(
                InputUnknown(policy=pull.policy.name, reason=unknown.label, words=unknown.words)
            )
        for moment, argument in _poll_events(polled.answer, pull.policy):
            await self._call(pull, moment, argument)
        if isinstance(polled.answer, QuerySucceeded) and not pull.is_ready:
            pull.is_ready = True
            await self._call(pull, "ready", None)

    async def _call(self, pull: PolicyPull, moment: PollEvent, argument: object) -> None:
        arguments = () if argument is None else (argument,)
        for each in list(pull.subscribed):
            if each.moment == moment:
                await each.callback.call(*arguments)


def _poll_events(answer: QueryResult, policy: MetricPolicy) -> list[tuple[PollEvent, object]]:
    if not isinstance(answer, QuerySucceeded):
        why = answer.message if isinstance(answer, QueryRejected) else str(answer)
        return [("error", why)]
    events: list[tuple[PollEvent, object]] = [("warning", each) for each in answer.warnings]
    events.append(("instant", rows_of(answer, policy.reduction).values))
    events.append(("range", answer.series))
    return events


def policy_snapshots(pulls: MetricPoller) -> tuple[PolicySnapshot, ...]:
    return tuple(each.shown() for each in pulls.pulls.values())
