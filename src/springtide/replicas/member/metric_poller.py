"""Polls the load of each policy, validates the readings and notifies subscribers."""

import asyncio
from collections import Counter
from collections.abc import Callable, Iterable
from typing import Final, Literal, TypeAlias, get_args

import msgspec

from springtide.replicas.engine.config import policies
from springtide.replicas.engine.poll_schedule import next_pull_ms
from springtide.replicas.engine.validity import PolicyValues, UnknownValue
from springtide.replicas.member.callbacks import Callback
from springtide.replicas.member.context import MemberContext
from springtide.replicas.member.events import InputUnknown
from springtide.replicas.member.load_source import LoadReading, LoadSource
from springtide.replicas.member.snapshot import PolicySnapshot
from springtide.replicas.model.member import Member
from springtide.replicas.model.policy import MetricPolicy
from springtide.replicas.model.settings import ReplicaSettings

CONCURRENCY_MAX: Final = 16

PollEvent: TypeAlias = Literal["instant", "range", "error", "warning", "ready"]


class PollResult(msgspec.Struct, frozen=True, kw_only=True):
    """A reading and its arrival in Unix and monotonic time."""

    reading: LoadReading
    at_ms: int
    monotonic_ms: int


class PolicySubscription(msgspec.Struct, frozen=True):
    """An active subscription makes followers poll the policy too."""

    event: PollEvent
    callback: Callback
    is_active: bool


class PolicyPull:
    """A policy with its last result, validated values and next poll."""

    def __init__(self, policy: MetricPolicy, query: str) -> None:
        self.policy = policy
        self.query = query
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
        totals = () if polled is None else polled.reading.totals
        up = validated.up if validated is not None else None
        down = validated.down if validated is not None else None
        return PolicySnapshot(
            name=policy.name,
            query=self.query,
            value=float(totals[0]) if totals else None,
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


class MetricPoller:
    def __init__(
        self,
        context: MemberContext,
        source: LoadSource,
        *,
        random_permille: Callable[[], int],
        policies_of: Callable[[ReplicaSettings], Iterable[MetricPolicy]] = policies,
    ) -> None:
        self._context = context
        self._source = source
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
        pull = PolicyPull(policy, self._source.describe(policy))
        self.pulls = {**self.pulls, policy.name: pull}
        return pull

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
                age_ms = now_ms - pull.last_poll.monotonic_ms
                pull.values = pull.last_poll.reading.validate(age_ms, self.members)
                values[name] = pull.values
        return values

    async def member_loads(self) -> dict[str, float]:
        """Return the load of each member. An unknown one is left out."""
        # After a failed poll, a second timeout would only delay the evaluation.
        readable = [
            pull.policy
            for pull in self.pulls.values()
            if pull.last_poll is not None and pull.last_poll.reading.error is None
        ]
        return await self._source.member_loads(readable, self.members)

    async def _pull(self, pull: PolicyPull, slots: asyncio.Semaphore) -> None:
        settings, clocks = self._context.settings.pull, self._context.clocks
        async with slots:
            sent_ms = clocks.monotonic_ms()
            pull.due_ms = sent_ms + settings.interval_ms
            reading = await self._source.read(pull.policy, self.members)
        pull.last_poll = PollResult(
            reading=reading, at_ms=clocks.now_ms(), monotonic_ms=clocks.monotonic_ms()
        )
        pull.values = reading.validate(0, self.members)
        pull.due_ms = next_pull_ms(
            settings, pull.values, now_ms=sent_ms, random_permille=self._random_permille()
        )
        if reading.clock_offset_ms is not None:
            self.clock_offset_ms = reading.clock_offset_ms
        await self._notify(pull, reading)

    async def _notify(self, pull: PolicyPull, reading: LoadReading) -> None:
        values = pull.values
        if values is not None and isinstance(values.down, UnknownValue):
            pull.unknown_counts[values.down.label] += 1
            unknown = values.down
            self._context.log("input_unknown", policy=pull.policy.name, why=unknown.message)
            await self._context.listeners.emit(
                InputUnknown(policy=pull.policy.name, reason=unknown.label, words=unknown.message)
            )
        for event, argument in _poll_events(reading):
            await self._call(pull, event, argument)
        if reading.error is None and not pull.is_ready:
            pull.is_ready = True
            await self._call(pull, "ready", None)

    async def _call(self, pull: PolicyPull, event: PollEvent, argument: object) -> None:
        arguments = () if argument is None else (argument,)
        for subscription in list(pull.subscriptions):
            if subscription.event == event:
                await subscription.callback.call(*arguments)


def _poll_events(reading: LoadReading) -> list[tuple[PollEvent, object]]:
    if reading.error is not None:
        return [("error", reading.error)]
    events: list[tuple[PollEvent, object]] = [("warning", warning) for warning in reading.warnings]
    return [*events, ("instant", reading.totals), ("range", reading.series)]


def policy_snapshots(poller: MetricPoller) -> tuple[PolicySnapshot, ...]:
    return tuple(pull.snapshot() for pull in poller.pulls.values())
