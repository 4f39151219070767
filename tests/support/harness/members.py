"""Runs replica controllers on an in-memory store in virtual time."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from decimal import Decimal
from typing import Final, Never

import msgspec
from msgspec.structs import replace

from springtide.replicas import Identity, ReplicaController
from springtide.replicas.model.behavior import SAFE, IndexAllocation
from springtide.replicas.model.limits import ReplicaLimits, RoundSchedule
from springtide.replicas.model.policy import Aggregation, AggregationOperator, MetricPolicy
from springtide.replicas.model.query_result import (
    QueryResult,
    QuerySucceeded,
    TimedSample,
    TimeSeries,
    Unreachable,
)
from springtide.replicas.model.settings import (
    LabelSettings,
    PullSettings,
    ReplicaSettings,
    WindowSettings,
)
from springtide.replicas.model.status import ScalingStatus
from springtide.replicas.model.workload import WorkloadIdentity
from springtide.replicas.store import (
    MemoryBackend,
    MemoryStore,
    StatusRead,
    StoreEvent,
    StoreEventHandler,
)
from springtide.runtime.virtual_time import LoopClock

EPOCH_S: Final = 1_700_000_000.0
ROOMS: Final = MetricPolicy(
    name="rooms",
    aggregation=Aggregation(operator=AggregationOperator.SUM),
    up_per_replica=100,
    down_per_replica=80,
)
SETTINGS: Final = ReplicaSettings(
    workload=WorkloadIdentity(name="chat", kind="StatefulSet", api_version="apps/v1"),
    is_enabled=True,
    limits=ReplicaLimits(replicas_min=1, replicas_max=20),
    schedule=RoundSchedule(start_delay_ms=60_000, period_ms=60_000, scaling_delay_ms=60_000),
    windows=WindowSettings(up_ms=60_000, down_ms=60_000),
    pull=PullSettings(interval_ms=20_000, retry_ms=5_000),
    labels=LabelSettings(init_wait_ms=60_000),
    custom=(ROOMS,),
    cancel_after_ms=60_000,
)
ALLOCATED: Final = replace(SETTINGS, knobs=replace(SAFE, allocation=IndexAllocation.ALLOCATED))


class LoopWallClock:
    """The loop's time as a wall clock, with optional skew."""

    def __init__(self, offset_s: float = 0.0) -> None:
        self.offset_s = offset_s

    def unix_s(self) -> float:
        return EPOCH_S + asyncio.get_running_loop().time() + self.offset_s


class FakeLoad:
    """A fake Prometheus that returns the same total for every policy."""

    def __init__(self, total: float | None = 0) -> None:
        self.total = total
        self.reporting = 0
        self.age_s = 1.0
        self.query_count = 0
        self.result_override: QueryResult | None = None

    async def answer(self, text: str) -> QueryResult:
        """Return the series for value, reporting members and sample age."""
        self.query_count += 1
        await asyncio.sleep(0.01)
        if self.result_override is not None:
            return self.result_override
        if self.total is None:
            return Unreachable("nobody is there")
        assert text
        return QuerySucceeded(
            series=(
                _row("v", self.total),
                _row("n", self.reporting),
                _row("age", self.age_s),
            )
        )


def _row(name: str, value: float) -> TimeSeries:
    at_ms = int(LoopWallClock().unix_s() * 1000)
    return TimeSeries({"hpa_q": name}, (TimedSample(at_ms, Decimal(str(value))),))


class MemberLog:
    def __init__(self) -> None:
        self.entries: list[dict[str, object]] = []

    def __call__(self, event: str, *, is_fault: bool = False, **fields: object) -> None:
        self.entries.append({"event": event, "is_fault": is_fault, **fields})

    def named(self, event: str) -> list[dict[str, object]]:
        return [entry for entry in self.entries if entry["event"] == event]


class RecordingListener:
    def __init__(self) -> None:
        self.calls: list[tuple[str, ...]] = []

    def __call__(self, *arguments: str) -> None:
        self.calls.append(arguments)


class CrashingStore(MemoryStore):
    """A store whose watch raises when `watch_fails` is set."""

    watch_fails = False

    async def follow(self, deliver: StoreEventHandler) -> Never:
        def on_event(event: StoreEvent) -> None:
            if self.watch_fails:
                raise RuntimeError("a bug")
            deliver(event)

        await super().follow(on_event)


class FleetMember:
    """A member's controller, store and application state."""

    def __init__(
        self, fleet: MemberFleet, index: int | None, *, name: str = "", offset_s: float = 0.0
    ) -> None:
        self.name = name or f"chat-{(index or 1) - 1}"
        self.wall_clock = LoopWallClock(offset_s)
        self.store = CrashingStore(fleet.backend, replicas=fleet.replicas)
        self.holds_state = True
        self.is_loaded = True
        self.log = MemberLog()
        self.events: list[object] = []
        self.controller = ReplicaController(
            fleet.settings,
            Identity(name=self.name, id=0, index=index, service="chat"),
            store=self.store,
            clock=LoopClock(),
            calendar=self.wall_clock,
            log=self.log,
            metrics=fleet.load,
            drawn_permille=lambda: 500,
        )
        self.controller.set_ready_check(lambda: self.is_loaded)
        self.controller.set_stateful_check(lambda: self.holds_state)
        for kind in ("target_changed", "ready_changed", "round", "leader", "member_lost"):
            self.controller.subscribe(kind, self.events.append)

    @property
    def labels(self) -> tuple[bool, bool]:
        """Return Target and Ready."""
        snapshot = self.controller.snapshot()
        return snapshot.is_target, snapshot.is_ready

    async def kill(self) -> None:
        """Stop without cleanup, as with SIGKILL."""
        task = self.controller._task  # noqa: SLF001 - nothing public kills
        assert task is not None
        task.cancel()
        await asyncio.wait([task])


class MemberFleet:
    """Members that share one store backend."""

    def __init__(self, settings: ReplicaSettings = SETTINGS, *, load: float | None = 0) -> None:
        self.settings = settings
        self.backend = MemoryBackend(LoopClock())
        self.load = FakeLoad(load)
        self.replicas: int | None = None
        self.members: dict[str, FleetMember] = {}

    async def add(self, index: int | None, *, name: str = "", offset_s: float = 0.0) -> FleetMember:
        """Start a member and count it as reporting."""
        member = FleetMember(self, index, name=name, offset_s=offset_s)
        self.members[member.name] = member
        self.load.reporting = len(self.members)
        await member.controller.start()
        return member

    @property
    def leaders(self) -> list[str]:
        return [
            member.name
            for member in self.members.values()
            if member.controller.snapshot().is_leader
        ]

    async def close(self) -> None:
        for member in self.members.values():
            await member.controller.close()


@asynccontextmanager
async def fleet(
    count: int, settings: ReplicaSettings = SETTINGS, *, load: float | None = 0
) -> AsyncIterator[MemberFleet]:
    """Members 1 to `count`, started at the same time."""
    members = MemberFleet(settings, load=load)
    for index in range(1, count + 1):
        await members.add(index)
    try:
        yield members
    finally:
        await members.close()


def with_policies(*policies: MetricPolicy, settings: ReplicaSettings = SETTINGS) -> ReplicaSettings:
    """Return settings with these policies alone."""
    return msgspec.structs.replace(settings, custom=policies)


def status_of(members: MemberFleet) -> ScalingStatus | None:
    """Return the stored status."""
    return members.backend.status.status if isinstance(members.backend.status, StatusRead) else None


async def until(members: MemberFleet, expect: int, *, timeout_s: int = 600) -> None:
    """Wait until the expected replica count is `expect`."""
    for _ in range(timeout_s):
        status = status_of(members)
        if status is not None and status.expect == expect:
            return
        await asyncio.sleep(1)
    raise AssertionError(f"never {expect}: {members.backend.status}")


async def seconds_until(condition: Callable[[], bool], *, timeout_s: float = 600.0) -> float:
    """Wait for a condition and return the elapsed time."""
    start_s = asyncio.get_running_loop().time()
    for _ in range(int(timeout_s * 10)):
        if condition():
            return asyncio.get_running_loop().time() - start_s
        await asyncio.sleep(0.1)
    raise AssertionError(f"it did not come within {timeout_s:g} s")
