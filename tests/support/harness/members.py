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
from tests.support.fakes.virtual_time import LoopClock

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
        self.asked = 0
        self.answer_with: QueryResult | None = None

    async def answer(self, text: str) -> QueryResult:
        """Return the series for value, reporting members and sample age."""
        self.asked += 1
        await asyncio.sleep(0.01)
        if self.answer_with is not None:
            return self.answer_with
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
        self.told: list[dict[str, object]] = []

    def __call__(self, event: str, *, is_fault: bool = False, **facts: object) -> None:
        self.told.append({"event": event, "is_fault": is_fault, **facts})

    def named(self, event: str) -> list[dict[str, object]]:
        return [each for each in self.told if each["event"] == event]


class RecordingListener:
    def __init__(self) -> None:
        self.all: list[tuple[str, ...]] = []

    def __call__(self, *arguments: str) -> None:
        self.all.append(arguments)


class CrashingStore(MemoryStore):
    """A store whose watch raises when `follow_breaks` is set."""

    follow_breaks = False

    async def follow(self, deliver: StoreEventHandler) -> Never:
        def told(what: StoreEvent) -> None:
            if self.follow_breaks:
                raise RuntimeError("a bug")
            deliver(what)

        await super().follow(told)


class FleetMember:
    """A member's controller, store and application state."""

    def __init__(
        self, fleet: "MemberFleet", index: int | None, *, name: str = "", offset_s: float = 0.0
    ) -> None:
        self.name = name or f"chat-{(index or 1) - 1}"
        self.calendar = LoopWallClock(offset_s)
        self.store = CrashingStore(fleet.site, replicas=fleet.replicas)
        self.holds_state = True
        self.is_loaded = True
        self.lines = MemberLog()
        self.told: list[object] = []
        self.controller = ReplicaController(
            fleet.settings,
            Identity(name=self.name, id=0, index=index, service="chat"),
            store=self.store,
            clock=LoopClock(),
            calendar=self.calendar,
            log=self.lines,
            metrics=fleet.load,
            drawn_permille=lambda: 500,
        )
        self.controller.set_ready_check(lambda: self.is_loaded)
        self.controller.set_stateful_check(lambda: self.holds_state)
        for kind in ("target_changed", "ready_changed", "round", "leader", "member_lost"):
            self.controller.subscribe(kind, self.told.append)

    @property
    def labels(self) -> tuple[bool, bool]:
        """Return Target and Ready."""
        found = self.controller.snapshot()
        return found.is_target, found.is_ready

    async def kill(self) -> None:
        """Stop without cleanup, as with SIGKILL."""
        running = self.controller._running  # noqa: SLF001 - nothing public kills
        assert running is not None
        running.cancel()
        await asyncio.wait([running])


class MemberFleet:
    """Members that share one store backend."""

    def __init__(self, settings: ReplicaSettings = SETTINGS, *, load: float | None = 0) -> None:
        self.settings = settings
        self.site = MemoryBackend(LoopClock())
        self.load = FakeLoad(load)
        self.replicas: int | None = None
        self.members: dict[str, FleetMember] = {}

    async def add(self, index: int | None, *, name: str = "", offset_s: float = 0.0) -> FleetMember:
        """Start a member and count it as reporting."""
        one = FleetMember(self, index, name=name, offset_s=offset_s)
        self.members[one.name] = one
        self.load.reporting = len(self.members)
        await one.controller.start()
        return one

    @property
    def leaders(self) -> list[str]:
        return [each.name for each in self.members.values() if each.controller.snapshot().is_leader]

    async def close(self) -> None:
        for each in self.members.values():
            await each.controller.close()


@asynccontextmanager
async def fleet(
    count: int, settings: ReplicaSettings = SETTINGS, *, load: float | None = 0
) -> AsyncIterator[MemberFleet]:
    """Members 1 to `count`, started at the same time."""
    found = MemberFleet(settings, load=load)
    for index in range(1, count + 1):
        await found.add(index)
    try:
        yield found
    finally:
        await found.close()


def with_policies(*policies: MetricPolicy, settings: ReplicaSettings = SETTINGS) -> ReplicaSettings:
    """Return settings with these policies alone."""
    return msgspec.structs.replace(settings, custom=policies)


def status_of(found: MemberFleet) -> ScalingStatus | None:
    """Return the stored status."""
    return found.site.status.status if isinstance(found.site.status, StatusRead) else None


async def until(found: MemberFleet, expect: int, *, limit_s: int = 600) -> None:
    """Wait until the expected replica count is `expect`."""
    for _ in range(limit_s):
        status = status_of(found)
        if status is not None and status.expect == expect:
            return
        await asyncio.sleep(1)
    raise AssertionError(f"never {expect}: {found.site.status}")


async def seconds_until(holds: Callable[[], bool], *, limit_s: float = 600.0) -> float:
    """Wait for a condition and return the elapsed time."""
    begun_s = asyncio.get_running_loop().time()
    for _ in range(int(limit_s * 10)):
        if holds():
            return asyncio.get_running_loop().time() - begun_s
        await asyncio.sleep(0.1)
    raise AssertionError(f"it did not come within {limit_s:g} s")
