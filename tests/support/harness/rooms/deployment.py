"""The rooms example in virtual time, with a store, network, disks, Prometheus and users."""

import asyncio
import contextvars
from collections.abc import Sequence
from decimal import Decimal
from random import Random
from typing import Final, Literal

import msgspec

from examples.rooms.book import JournalEntry
from examples.rooms.dependencies import Dependencies
from examples.rooms.faults import Link
from examples.rooms.member import RoomsMember
from examples.rooms.scaler import Scaler, ScalingMetrics
from examples.rooms.settings import down_window_s, name_of, settings
from examples.rooms.users import Users
from springtide.replicas import Identity, ReadyChanged
from springtide.replicas.model.query_result import (
    QueryResult,
    QuerySucceeded,
    TimedSample,
    TimeSeries,
    Unreachable,
)
from springtide.replicas.store import MemoryStore
from springtide.runtime.virtual_time import LoopClock
from tests.support.harness.members import LoopWallClock
from tests.support.harness.rooms.executor import SourceKind, VirtualExecutor
from tests.support.harness.rooms.invariants import (
    CheckedBackend,
    InputHistory,
    OwnershipMonitor,
    Violations,
)
from tests.support.harness.rooms.network import Network, NetworkClient, Receiver
from tests.support.harness.rooms.pausable_loop import OWNER, pausable_loop

SETTINGS: Final = settings()
GRACE_S: Final = 600.0


class Disk:
    """A member's journal entries, kept across restarts."""

    def __init__(self, name: str, monitor: OwnershipMonitor) -> None:
        self._name = name
        self._monitor = monitor
        self.entries: list[JournalEntry] = []

    def write(self, entry: JournalEntry) -> None:
        self._monitor.observe(self._name, entry)
        self.entries.append(entry)


class JournalHandle:
    """One process's journal handle; writes fail after it is killed."""

    def __init__(self, disk: Disk) -> None:
        self._disk = disk
        self.is_dead = False

    def entries(self) -> list[JournalEntry]:
        return list(self._disk.entries)

    def append(self, entry: JournalEntry) -> None:
        if self.is_dead:
            raise OSError("this process has ended")
        self._disk.write(entry)


class Prometheus:
    """A fake Prometheus that can be down."""

    def __init__(self, deployment: VirtualDeployment) -> None:
        self._deployment = deployment
        self.is_down = False

    def row(self, name: str, value: int) -> TimeSeries:
        """Return a series with the current timestamp."""
        at_ms = int(LoopWallClock().unix_s() * 1000)
        return TimeSeries({"hpa_q": name}, (TimedSample(at_ms, Decimal(value)),))


class MetricsClient:
    """One member's Prometheus client."""

    def __init__(self, deployment: VirtualDeployment, name: str) -> None:
        self._deployment = deployment
        self._name = name

    async def answer(self, text: str) -> QueryResult:
        """Return the total occupancy of the scraped members."""
        del text
        await asyncio.sleep(0.01)
        deployment = self._deployment
        if deployment.prometheus.is_down or self._name in deployment.without_prometheus:
            deployment.note_input(self._name, is_known=False)
            return Unreachable("the network is cut")
        scraped = [run for run in deployment.runs.values() if run.is_scraped]
        people = sum(run.member.storage.book.people for run in scraped)
        deployment.note_input(self._name, is_known=True)
        rows = (("v", people), ("n", len(scraped)), ("age", 1))
        return QuerySucceeded(series=tuple(deployment.prometheus.row(*row) for row in rows))


class MemberRun:
    """One process lifetime of a member."""

    def __init__(self, deployment: VirtualDeployment, index: int, *, offset_s: float) -> None:
        self.index = index
        self.name = name_of(index)
        deployment.boots += 1
        self.owner = f"{self.name}#{deployment.boots}"
        self.is_frozen = False
        self.was_target = False
        self.connected_s = 0.0
        """How long it has had the store, without which it cannot gain its first label."""
        self._violations = deployment.violations
        self._started_s = LoopClock().monotonic_s()
        self.disk = JournalHandle(deployment.disk(self.name))
        self.peers = NetworkClient(deployment.network, self.name)
        self.store = MemoryStore(deployment.backend, replicas=lambda: deployment.replicas)
        self.context = contextvars.Context()
        self.context.run(OWNER.set, self.owner)
        self.wall_clock = LoopWallClock(offset_s)
        dependencies = Dependencies(
            store=self.store,
            clock=LoopClock(),
            wall_clock=self.wall_clock,
            log=self._log,
            journal=self.disk,
            peers=self.peers,
            metrics=MetricsClient(deployment, self.name),
            drawn_permille=lambda: deployment.jitter.randrange(1001),
        )
        identity = Identity(name=self.name, index=index, service="rooms", address=self.name)
        self.member = RoomsMember(identity, SETTINGS, dependencies)
        self.member.controller.subscribe("ready_changed", self._ready_changed)

    @property
    def is_scraped(self) -> bool:
        return not self.is_frozen

    def _log(self, event: str, *, is_fault: bool = False, **fields: object) -> None:
        """Record unexpected exceptions as violations."""
        del is_fault
        if event in {"bug", "listener_failed"}:
            self._violations.add(f"{self.name}: {event} {fields}")

    def _ready_changed(self, event: ReadyChanged) -> None:
        if not event.is_ready and self.member.storage.book.owned:
            self._violations.add(f"{self.name} left Ready with {self.member.draining.remaining()}.")

    def has_lived(self, seconds: float) -> bool:
        return LoopClock().monotonic_s() - self._started_s >= seconds


class VirtualDeployment:
    """Implements `Hosts` and `FaultTarget` in virtual time.

    With a `source`, the real executor starts it from nothing; otherwise a model of an HPA scales it.
    """

    def __init__(self, seed: int, *, members: int, source: SourceKind | None = None) -> None:
        self.rng = Random(seed)
        self.jitter = Random(seed + 4)
        self.violations = Violations()
        self.monitor = OwnershipMonitor(self.violations)
        self.network = Network(Random(seed + 1))
        self.backend = CheckedBackend(LoopClock())
        self.backend.inputs = InputHistory()
        self.backend.violations = self.violations
        self.prometheus = Prometheus(self)
        self.without_prometheus: set[str] = set()
        self.runs: dict[int, MemberRun] = {}
        self.boots = 0
        self.offsets_s: dict[int, float] = {}
        self._disks: dict[str, Disk] = {}
        self.scaler = Scaler(self, LoopClock(), replicas=members, down_window_s=down_window_s())
        self.executor = None if source is None else VirtualExecutor(self, source)
        self.users = Users(
            NetworkClient(self.network, "users"),
            self.ready_members,
            clock=LoopClock(),
            rng=Random(seed + 2),
        )

    @property
    def replicas(self) -> int | None:
        """The count of the StatefulSet; an executor has none."""
        return self.scaler.replicas if self.executor is None else None

    async def restart_host(self, down_s: float, store_delay_s: float) -> None:
        """Kill all members. The store and Prometheus come back after the host does."""
        self.backend.is_down = self.prometheus.is_down = True
        while self.runs:
            index = next(iter(self.runs))
            self.thaw(index)
            await self.kill(index)
        await asyncio.sleep(down_s)
        for index in range(1, self.scaler.replicas + 1):
            await self.restart(index)
        asyncio.get_running_loop().call_later(store_delay_s, self._end_outages)

    def _end_outages(self) -> None:
        self.backend.is_down = self.prometheus.is_down = False

    def disk(self, name: str) -> Disk:
        return self._disks.setdefault(name, Disk(name, self.monitor))

    def ready_members(self) -> Sequence[str]:
        """Return the Ready members that are not paused."""
        return [
            run.name
            for run in self.runs.values()
            if run.member.controller.is_ready() and not run.is_frozen
        ]

    def note_input(self, name: str, *, is_known: bool) -> None:
        """Record whether a leader received valid metrics."""
        known_since_s = self.backend.inputs.known_since_s
        if not is_known:
            known_since_s.pop(name, None)
        else:
            known_since_s.setdefault(name, LoopClock().monotonic_s())

    # -- FaultTarget

    @property
    def active(self) -> list[int]:
        return sorted(index for index, run in self.runs.items() if not run.is_frozen)

    async def restart(self, index: int) -> None:
        if index <= (self.replicas or 0) and index not in self.runs:
            await self.start(index)

    async def cut(self, index: int, link: Link, *, is_cut: bool) -> None:
        """Partition or reconnect a member. A killed process stays disconnected."""
        name, run = name_of(index), self.runs.get(index)
        if link == "store":
            if run is not None:
                run.store.is_partitioned = is_cut
            return
        cut = self.network.cut if link == "peers" else self.without_prometheus
        (cut.add if is_cut else cut.discard)(name)

    async def set_clock(self, index: int, offset_s: float) -> None:
        """Skew a member's clock, also after restarts."""
        self.offsets_s[index] = offset_s
        self.runs[index].wall_clock.offset_s = offset_s

    async def wipe(self) -> None:
        self.backend.wipe()

    def down(self, service: Literal["store", "prometheus"], *, is_down: bool) -> None:
        if service == "store":
            self.backend.is_down = is_down
        else:
            self.prometheus.is_down = is_down

    async def clear_faults(self) -> None:
        self._end_outages()
        self.network.cut.clear()
        self.without_prometheus.clear()
        self.offsets_s.clear()
        for index, run in list(self.runs.items()):
            run.store.is_partitioned = False
            run.wall_clock.offset_s = 0.0
            self.thaw(index)
        for index in range(1, self.scaler.replicas + 1):
            await self.restart(index)

    def set_occupancy(self, people: int) -> None:
        self.users.set_occupancy(people)

    # -- Hosts

    def exported(self) -> list[ScalingMetrics]:
        if self.prometheus.is_down:
            return []
        metrics = []
        for run in self.runs.values():
            if run.is_scraped:
                snapshot = run.member.controller.snapshot()
                metrics.append(ScalingMetrics(snapshot.expected, snapshot.stateful_index))
        return metrics

    async def start(self, index: int) -> None:
        if index in self.runs:
            self.violations.add(f"{name_of(index)} was started twice.")
        run = MemberRun(self, index, offset_s=self.offsets_s.get(index, 0.0))
        self.runs[index] = run
        self.network.serve(run.name, Receiver(run.member.handle, run.context))
        loop = asyncio.get_running_loop()
        await loop.create_task(run.member.start(), context=run.context)

    async def stop(self, index: int) -> None:
        run = self.runs.get(index)
        name = name_of(index)
        if run is None:
            if self.monitor.rooms_on_disk.get(name):
                self.violations.add(f"{name} was scaled away while it was down and held rooms.")
            return
        loop = asyncio.get_running_loop()
        leaving = loop.create_task(run.member.leave(timeout_s=GRACE_S), context=run.context)
        await asyncio.wait([leaving])
        if self.runs.get(index) is run:
            if run.member.storage.book.owned:
                self.violations.add(f"{run.name} was ended with {run.member.draining.remaining()}.")
            self.network.unserve(run.name)
            del self.runs[index]

    async def kill(self, index: int) -> None:
        run = self.runs.pop(index)
        run.disk.is_dead = run.peers.is_dead = True
        run.store.is_partitioned = True
        self.network.unserve(run.name)
        await pausable_loop().kill(run.owner)

    def freeze(self, index: int) -> None:
        run = self.runs[index]
        run.is_frozen = True
        pausable_loop().freeze(run.owner)

    def thaw(self, index: int) -> None:
        run = self.runs.get(index)
        if run is not None and run.is_frozen:
            run.is_frozen = False
            pausable_loop().thaw(run.owner)


class DeploymentSize(msgspec.Struct, frozen=True, kw_only=True):
    """The size and duration of a scenario."""

    members: int = 4
    rooms: int = 24
    users: int = 6
    seconds: float = 480.0
