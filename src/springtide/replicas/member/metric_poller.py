"""Polls Prometheus for each policy, validates the results and notifies subscribers."""

import asyncio
from collections import Counter
from collections.abc import Callable, Iterable
from typing import Final, Literal, Protocol, TypeAlias, get_args

import msgspec

from springtide._compat.members import deprecated_aliases
from springtide.replicas.engine.config import policies, query_config
from springtide.replicas.engine.member_loads import member_loads
from springtide.replicas.engine.members import expected_reporters, member_indexes, without_dead
from springtide.replicas.engine.metric_names import label_name
from springtide.replicas.engine.poll_schedule import next_pull_ms, received_ago_ms_max
from springtide.replicas.engine.queries import (
    QueryConfig,
    joint_query,
    member_query,
    sample_selector,
)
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
        """Return a failure."""
        del text
        return Unreachable("no Prometheus URL is configured")


class PollResult(msgspec.Struct, frozen=True, kw_only=True):
    """A query result and its arrival in Unix and monotonic time."""

    result: QueryResult
    at_ms: int
    monotonic_ms: int
    members_expected: int
    members_idle: int = 0


class PolicySubscription(msgspec.Struct, frozen=True):
    """An active subscription makes followers poll the policy too."""

    event: PollEvent
    callback: Callback
    is_active: bool


@deprecated_aliases(
    shown="snapshot",
    came="last_poll",
    judged="values",
    unknown="unknown_counts",
    subscribed="subscriptions",
)
class PolicyPull:
    """A policy with its last result, validated values and next poll."""

    def __init__(self, policy: MetricPolicy, query: str, *, selector: str = "") -> None:
        self.policy = policy
        self.query = query
        self.selector = selector
        self.due_ms = 0
        self.last_poll: PollResult | None = None
        self.values: PolicyValues | None = None
        self.is_ready = False
        self.unknown_counts: Counter[str] = Counter()
        self.subscriptions: list[PolicySubscription] = []
        self._snapshot_key: tuple[PollResult | None, PolicyValues | None] = (None, None)
        self._snapshot: PolicySnapshot | None = None

    @property
    def is_active(self) -> bool:
        """Whether a subscription requires polling on followers too."""
        return any(subscription.is_active for subscription in self.subscriptions)

    def on(
        self, moment: PollEvent, callback: Callback, *, is_active: bool = False
    ) -> Callable[[], None]:
        """Subscribe to a poll event; return a function that unsubscribes."""
        if moment not in get_args(PollEvent):
            raise ValueError(f'"{moment}" is not one of {", ".join(get_args(PollEvent))}.')
        subscription = PolicySubscription(moment, callback, is_active)
        self.subscriptions.append(subscription)

        def unsubscribe() -> None:
            if subscription in self.subscriptions:
                self.subscriptions.remove(subscription)

        return unsubscribe

    def snapshot(self) -> PolicySnapshot:
        """Return a snapshot, cached until the result or its validity changes."""
        key = (self.last_poll, self.values)
        if self._snapshot is None or any(
            a is not b for a, b in zip(self._snapshot_key, key, strict=True)
        ):
            self._snapshot_key, self._snapshot = key, self._build_snapshot()
        return self._snapshot

    def _build_snapshot(self) -> PolicySnapshot:
        polled, validated, policy = self.last_poll, self.values, self.policy
        values = () if polled is None else _values(polled.result, policy)
        up = validated.up if validated is not None else None
        down = validated.down if validated is not None else None
        return PolicySnapshot(
            name=policy.name,
            query=self.query,
            value=values[0] if values else None,
            pulled_ms=polled.at_ms if polled is not None else None,
            up_unknown=up.label if isinstance(up, UnknownValue) else "",
            down_unknown=down.label if isinstance(down, UnknownValue) else "",
            words=down.message if isinstance(down, UnknownValue) else "",
            is_checked=policy.is_checked,
            up_per_replica=policy.up_per_replica,
            down_per_replica=policy.down_per_replica,
            unknown_counts=dict(self.unknown_counts),
            never_scales_down=policy.never_scales_down,
        )


def _values(result: QueryResult, policy: MetricPolicy) -> tuple[float, ...]:
    if not isinstance(result, QuerySucceeded):
        return ()
    return tuple(float(value) for value in rows_of(result, policy.reduction).values)


class MetricPoller:
    def __init__(
        self,
        context: MemberContext,
        metrics: Metrics,
        *,
        random_permille: Callable[[], int],
        policies_of: Callable[[ReplicaSettings], Iterable[MetricPolicy]] = policies,
    ) -> None:
        self._context = context
        self._metrics = metrics
        self._random_permille = random_permille
        self._policies_of = policies_of
        self.members: tuple[Member, ...] = ()
        self.clock_offset_ms: int | None = None
        self.pulls: dict[str, PolicyPull] = {}
        self.reload()

    def reload(self) -> None:
        """Rebuild the policies from the settings, keeping subscriptions by name."""
        previous, self.pulls = self.pulls, {}
        for policy in self._policies_of(self._context.settings):
            pull = self.add(policy)
            old = previous.get(policy.name)
            if old is not None:
                pull.subscriptions, pull.unknown_counts = old.subscriptions, old.unknown_counts

    def add(self, policy: MetricPolicy) -> PolicyPull:
        """Add a policy, replacing any of the same name."""
        shared = self._query_config()
        pull = PolicyPull(
            policy, joint_query(policy, shared), selector=sample_selector(policy, shared)
        )
        self.pulls = {**self.pulls, policy.name: pull}
        return pull

    def _query_config(self) -> QueryConfig:
        namespace = self._context.identity.namespace
        return msgspec.structs.replace(query_config(self._context.settings), namespace=namespace)

    def begin(self) -> None:
        """Discard all results, so that a new leader polls everything."""
        for pull in self.pulls.values():
            pull.last_poll, pull.values, pull.is_ready, pull.due_ms = None, None, False, 0

    @property
    def has_polled_all(self) -> bool:
        """Whether every policy has been polled, successfully or not."""
        return all(pull.last_poll is not None for pull in self.pulls.values())

    def due_ms(self, *, is_leader: bool) -> int | None:
        """Return the next poll time, if any."""
        due_times = [pull.due_ms for pull in self.pulls.values() if is_leader or pull.is_active]
        return min(due_times, default=None)

    async def pull_due(self, *, is_leader: bool) -> None:
        """Poll the policies that are due, with bounded concurrency."""
        now_ms = self._context.clocks.monotonic_ms()
        due = [
            pull
            for pull in self.pulls.values()
            if pull.due_ms <= now_ms and (is_leader or pull.is_active)
        ]
        slots = asyncio.Semaphore(CONCURRENCY_MAX)
        async with asyncio.TaskGroup() as group:
            for pull in due:
                group.create_task(self._pull(pull, slots))

    def revalidate(self) -> dict[str, PolicyValues]:
        """Revalidate the results, which expire over time, and return them by policy."""
        now_ms = self._context.clocks.monotonic_ms()
        values = {}
        for name, pull in self.pulls.items():
            if pull.last_poll is not None:
                pull.values = self._validate(pull, pull.last_poll, now_ms)
                values[name] = pull.values
        return values

    async def member_loads(self) -> dict[str, float]:
        """Query the load of each member. An unknown one is left out."""
        results = []
        for pull in self.pulls.values():
            query = member_query(pull.policy, self._query_config())
            if not query or pull.last_poll is None:
                continue
            # After a failed poll, a second timeout would only delay the evaluation.
            if isinstance(pull.last_poll.result, QuerySucceeded):
                results.append((pull.policy, await self._answer(query)))
        return member_loads(results, {member.name for member in self.members})

    async def _answer(self, query: str) -> QueryResult:
        timeout_ms = self._context.settings.pull.timeout_ms
        try:
            async with asyncio.timeout((timeout_ms + MARGIN_MS) / 1000):
                return await self._metrics.answer(query)
        except TimeoutError:
            return Unreachable(f"timed out after {timeout_ms / 1000:g} s")

    async def _pull(self, pull: PolicyPull, slots: asyncio.Semaphore) -> None:
        settings, clocks = self._context.settings.pull, self._context.clocks
        async with slots:
            sent_ms = clocks.monotonic_ms()
            pull.due_ms = sent_ms + settings.interval_ms
            result = await self._answer(pull.query)
        now_ms = clocks.monotonic_ms()
        polled = PollResult(
            result=result,
            at_ms=clocks.now_ms(),
            monotonic_ms=now_ms,
            members_expected=self._members_expected(),
            members_idle=self._members_expected(only_idle=True),
        )
        pull.last_poll, pull.values = polled, self._validate(pull, polled, now_ms)
        pull.due_ms = next_pull_ms(
            settings, pull.values, now_ms=sent_ms, random_permille=self._random_permille()
        )
        self._update_clock_offset(polled)
        await self._notify(pull, polled)

    def _members_expected(self, *, only_idle: bool = False) -> int:
        warmup_ms = self._context.settings.labels.init_wait_ms
        members = without_dead(self.members, self._context.down_indexes())
        if only_idle:
            indexes, unavailable = member_indexes(self.members), self._context.unavailable_since_ms
            members = [
                member
                for member in members
                if not member.is_ready and indexes[member.name] in unavailable
            ]
        return expected_reporters(
            members, now_ms=self._context.clocks.now_ms(), warmup_ms=warmup_ms
        )

    def _validate(self, pull: PolicyPull, polled: PollResult, now_ms: int) -> PolicyValues:
        context = ValidityContext(
            now_ms=polled.at_ms,
            # A result can arrive before the members have been read.
            members_expected=polled.members_expected or self._members_expected(),
            received_ago_ms=now_ms - polled.monotonic_ms,
            received_ago_max_ms=received_ago_ms_max(self._context.settings.pull),
            selector=pull.selector,
            instance_label=label_name(self._context.settings.pull.instance_label),
            members_idle=polled.members_idle,
        )
        return validate_result(pull.policy, polled.result, context)

    def _update_clock_offset(self, polled: PollResult) -> None:
        if isinstance(polled.result, QuerySucceeded):
            times = [series.samples[-1].at_ms for series in polled.result.series]
            if times:
                self.clock_offset_ms = max(times) - polled.at_ms

    async def _notify(self, pull: PolicyPull, polled: PollResult) -> None:
        values = pull.values
        if values is not None and isinstance(values.down, UnknownValue):
            pull.unknown_counts[values.down.label] += 1
            unknown = values.down
            self._context.log("input_unknown", policy=pull.policy.name, why=unknown.message)
            await self._context.listeners.emit(
                InputUnknown(policy=pull.policy.name, reason=unknown.label, words=unknown.message)
            )
        for event, argument in _poll_events(polled.result, pull.policy):
            await self._call(pull, event, argument)
        if isinstance(polled.result, QuerySucceeded) and not pull.is_ready:
            pull.is_ready = True
            await self._call(pull, "ready", None)

    async def _call(self, pull: PolicyPull, event: PollEvent, argument: object) -> None:
        arguments = () if argument is None else (argument,)
        for subscription in list(pull.subscriptions):
            if subscription.event == event:
                await subscription.callback.call(*arguments)


def _poll_events(result: QueryResult, policy: MetricPolicy) -> list[tuple[PollEvent, object]]:
    if not isinstance(result, QuerySucceeded):
        why = result.message if isinstance(result, QueryRejected) else str(result)
        return [("error", why)]
    events: list[tuple[PollEvent, object]] = [("warning", warning) for warning in result.warnings]
    events.append(("instant", rows_of(result, policy.reduction).values))
    events.append(("range", result.series))
    return events


def policy_snapshots(poller: MetricPoller) -> tuple[PolicySnapshot, ...]:
    return tuple(pull.snapshot() for pull in poller.pulls.values())
