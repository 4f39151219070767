"""The rooms example in virtual time, with a store, network, disks, Prometheus and users."""

import asyncio
import contextvars
from collections.abc import Sequence
from decimal import Decimal
from random import Random
from typing import Final, Literal

import msgspec

from examples.rooms.book import JournalEntry as Written
from examples.rooms.member import RoomsMember
from examples.rooms.scaler import Scaler, ScalingMetrics
from examples.rooms.settings import down_window_s, name_of, settings
from examples.rooms.users import Users
from examples.rooms.weather import Cut
from examples.rooms.world import Dependencies
from springtide.replicas import Identity, ReadyChanged
from springtide.replicas.model.query_result import (
    QueryResult,
    QuerySucceeded,
    TimedSample,
    TimeSeries,
    Unreachable,
)
from springtide.replicas.store import MemoryStore
from tests.support.fakes.virtual_time import LoopClock
from tests.support.harness.members import LoopWallClock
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

    def __init__(self, name: str, witness: OwnershipMonitor) -> None:
        self._name = name
        self._witness = witness
        self.kept: list[Written] = []

    def write(self, line: Written) -> None:
        self._witness.see(self._name, line)
        self.kept.append(line)


class DiskOfRun:
    """One process's journal handle; writes fail after it is killed."""

    def __init__(self, disk: Disk) -> None:
        self._disk = disk
        self.is_dead = False

    def lines(self) -> list[Written]:
        return list(self._disk.kept)

    def append(self, line: Written) -> None:
        if self.is_dead:
            raise OSError("this process has ended")
        self._disk.write(line)


class Prometheus:
    """A fake Prometheus that can be down."""

    def __init__(self, town: "VirtualDeployment") -> None:
        self._town = town
        self.is_down = False

    def row(self, name: str, value: int) -> TimeSeries:
        """Return a series with the current timestamp."""
        at_ms = int(LoopWallClock().unix_s() * 1000)
        return TimeSeries({"hpa_q": name}, (TimedSample(at_ms, Decimal(value)),))


class MetricsClient:
    """One member's Prometheus client."""

    def __init__(self, town: "VirtualDeployment", name: str) -> None:
        self._town = town
        self._name = name

    async def answer(self, text: str) -> QueryResult:
        """Return the total occupancy of the scraped members."""
        del text
        await asyncio.sleep(0.01)
        town = self._town
        if town.prometheus.is_down or self._name in town.without_prometheus:
            town.note_input(self._name, is_known=False)
            return Unreachable("the network is cut")
        seen = [each for each in town.runs.values() if each.is_scraped]
        people = sum(each.member.holding.book.people for each in seen)
        town.note_input(self._name, is_known=True)
        rows = (("v", people), ("n", len(seen)), ("age", 1))
        return QuerySucceeded(series=tuple(town.prometheus.row(*each) for each in rows))


class MemberRun:
    """One process lifetime of a member."""

    def __init__(self, town: "VirtualDeployment", index: int, *, offset_s: float) -> None:
        self.index = index
        self.name = name_of(index)
        town.boots += 1
        self.owner = f"{self.name}#{town.boots}"
        self.is_frozen = False
        self._wrongs = town.wrongs
        self._begun_s = LoopClock().monotonic_s()
        self.disk = DiskOfRun(town.disk(self.name))
        self.line = NetworkClient(town.network, self.name)
        self.store = MemoryStore(town.site, replicas=lambda: town.scaler.replicas)
        self.context = contextvars.Context()
        self.context.run(OWNER.set, self.owner)
        self.calendar = LoopWallClock(offset_s)
        world = Dependencies(
            store=self.store,
            clock=LoopClock(),
            calendar=self.calendar,
            log=self._log,
            journal=self.disk,
            peers=self.line,
            metrics=MetricsClient(town, self.name),
            drawn_permille=lambda: town.jitter.randrange(1001),
        )
        identity = Identity(name=self.name, index=index, service="rooms", address=self.name)
        self.member = RoomsMember(identity, SETTINGS, world)
        self.member.controller.subscribe("ready_changed", self._ready_changed)

    @property
    def is_scraped(self) -> bool:
        return not self.is_frozen

    def _log(self, event: str, *, is_fault: bool = False, **facts: object) -> None:
        """Record unexpected exceptions as violations."""
        del is_fault
        if event in {"bug", "listener_failed"}:
            self._wrongs.tell(f"{self.name}: {event} {facts}")

    def _ready_changed(self, told: ReadyChanged) -> None:
        if not told.is_ready and self.member.holding.book.owned:
            self._wrongs.tell(f"{self.name} left Ready with {self.member.draining.left()}.")

    def has_lived(self, seconds: float) -> bool:
        return LoopClock().monotonic_s() - self._begun_s >= seconds


class VirtualDeployment:
    """Implements `Hosts` and `FaultTarget` in virtual time."""

    def __init__(self, seed: int, *, members: int) -> None:
        self.rng = Random(seed)
        self.jitter = Random(seed + 4)
        self.wrongs = Violations()
        self.witness = OwnershipMonitor(self.wrongs)
        self.network = Network(Random(seed + 1))
        self.site = CheckedBackend(LoopClock())
        self.site.inputs = InputHistory()
        self.site.wrongs = self.wrongs
        self.prometheus = Prometheus(self)
        self.without_prometheus: set[str] = set()
        self.runs: dict[int, MemberRun] = {}
        self.boots = 0
        self.offsets_s: dict[int, float] = {}
        self._disks: dict[str, Disk] = {}
        self.scaler = Scaler(self, LoopClock(), replicas=members, down_window_s=down_window_s())
        self.users = Users(
            NetworkClient(self.network, "users"),
            self.doors,
            clock=LoopClock(),
            rng=Random(seed + 2),
        )

    def disk(self, name: str) -> Disk:
        return self._disks.setdefault(name, Disk(name, self.witness))

    def doors(self) -> Sequence[str]:
        """Return the Ready members that are not paused."""
        return [
            each.name
            for each in self.runs.values()
            if each.member.controller.is_ready() and not each.is_frozen
        ]

    def note_input(self, name: str, *, is_known: bool) -> None:
        """Record whether a leader received valid metrics."""
        known = self.site.inputs.known_since_s
        if not is_known:
            known.pop(name, None)
        else:
            known.setdefault(name, LoopClock().monotonic_s())

    # -- FaultTarget

    @property
    def living(self) -> list[int]:
        return sorted(index for index, run in self.runs.items() if not run.is_frozen)

    async def start_again(self, index: int) -> None:
        if index <= self.scaler.replicas and index not in self.runs:
            await self.start(index)

    async def cut(self, index: int, what: Cut, *, is_cut: bool) -> None:
        """Partition or reconnect a member. A killed process stays disconnected."""
        name, run = name_of(index), self.runs.get(index)
        if what == "store":
            if run is not None:
                run.store.is_cut = is_cut
            return
        cut = self.network.cut if what == "peers" else self.without_prometheus
        (cut.add if is_cut else cut.discard)(name)

    async def set_clock(self, index: int, offset_s: float) -> None:
        """Skew a member's clock, also after restarts."""
        self.offsets_s[index] = offset_s
        self.runs[index].calendar.offset_s = offset_s

    async def wipe(self) -> None:
        self.site.wipe()

    def down(self, what: Literal["store", "prometheus"], *, is_down: bool) -> None:
        if what == "store":
            self.site.is_down = is_down
        else:
            self.prometheus.is_down = is_down

    async def mend(self) -> None:
        self.site.is_down = self.prometheus.is_down = False
        self.network.cut.clear()
        self.without_prometheus.clear()
        self.offsets_s.clear()
        for index, run in list(self.runs.items()):
            run.store.is_cut = False
            run.calendar.offset_s = 0.0
            self.thaw(index)
        for index in range(1, self.scaler.replicas + 1):
            await self.start_again(index)

    def crowd(self, people: int) -> None:
        self.users.crowd(people)

    # -- Hosts

    def exported(self) -> list[ScalingMetrics]:
        if self.prometheus.is_down:
            return []
        found = []
        for each in self.runs.values():
            if each.is_scraped:
                shown = each.member.controller.snapshot()
                found.append(ScalingMetrics(shown.expected, shown.stateful_index))
        return found

    async def start(self, index: int) -> None:
        run = MemberRun(self, index, offset_s=self.offsets_s.get(index, 0.0))
        self.runs[index] = run
        self.network.serve(run.name, Receiver(run.member.answer, run.context))
        loop = asyncio.get_running_loop()
        await loop.create_task(run.member.start(), context=run.context)

    async def stop(self, index: int) -> None:
        run = self.runs.get(index)
        name = name_of(index)
        if run is None:
            if self.witness.held.get(name):
                self.wrongs.tell(f"{name} was scaled away while it was down and held rooms.")
            return
        loop = asyncio.get_running_loop()
        leaving = loop.create_task(run.member.leave(timeout_s=GRACE_S), context=run.context)
        await asyncio.wait([leaving])
        if self.runs.get(index) is run:
            if run.member.holding.book.owned:
                self.wrongs.tell(f"{run.name} was ended with {run.member.draining.left()}.")
            self.network.unserve(run.name)
            del self.runs[index]

    async def kill(self, index: int) -> None:
        run = self.runs.pop(index)
        run.disk.is_dead = run.line.is_dead = True
        run.store.is_cut = True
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
