"""Seeded fault injection: kills, pauses, partitions, clock skew, data loss and load.

Used for both real processes and virtual time.
"""

import asyncio
from collections.abc import Awaitable, Callable
from random import Random
from typing import Final, Literal, Never, Protocol, TypeAlias

from examples.rooms.settings import PEOPLE_PER_MEMBER

GAP_S: Final = (4.0, 25.0)
"""Minimum and maximum interval between faults."""
FAULTS: Final = ("kill", "pause", "partition", "clock", "wipe")
LOAD_MAX: Final = 9
"""Maximum load, in multiples of one member's capacity."""
OFFSET_S_MAX: Final = 20.0

Link: TypeAlias = Literal["store", "peers", "prometheus"]


class FaultTarget(Protocol):
    """A deployment into which faults can be injected."""

    @property
    def active(self) -> list[int]:
        """Return the indexes of running members that are not paused."""
        ...

    async def kill(self, index: int) -> None:
        """Kill a member, as with SIGKILL."""
        ...

    async def restart(self, index: int) -> None:
        """Restart a member if its index is within the replica count."""
        ...

    def freeze(self, index: int) -> None:
        """Pause a member, as with SIGSTOP."""
        ...

    def thaw(self, index: int) -> None:
        """Resume a paused member."""
        ...

    async def cut(self, index: int, link: Link, *, is_cut: bool) -> None:
        """Partition or reconnect a member's current process."""
        ...

    async def set_clock(self, index: int, offset_s: float) -> None:
        """Skew a member's clock."""
        ...

    async def wipe(self) -> None:
        """Empty the store."""
        ...

    def down(self, service: Literal["store", "prometheus"], *, is_down: bool) -> None:
        """Start or end an outage."""
        ...

    async def clear_faults(self) -> None:
        """Clear all faults and start missing members."""
        ...

    def set_occupancy(self, people: int) -> None:
        """Set the total occupancy."""
        ...


class FaultInjector:
    """Injects faults in sequence and clears each after a delay."""

    def __init__(
        self,
        target: FaultTarget,
        rng: Random,
        *,
        faults: tuple[str, ...] = FAULTS,
        pace: float = 1.0,
        log: Callable[[str], None] | None = None,
    ) -> None:
        self._target = target
        self._rng = rng
        self._pace = pace
        self._log = log
        self._injections = [inject for name in faults for inject in INJECTIONS[name]]
        self._recoveries: list[asyncio.Task[None]] = []
        self.history: list[str] = []

    async def run(self) -> Never:
        """Inject faults until cancelled."""
        while True:
            await asyncio.sleep(self._rng.uniform(*GAP_S) * self._pace)
            if not self._injections or self._rng.randrange(4) == 0:
                self.change_load()
            else:
                await self._rng.choice(self._injections)(self)

    async def clear_faults(self) -> None:
        """Clear all faults immediately."""
        recoveries = list(self._recoveries)
        for task in recoveries:
            task.cancel()
        if recoveries:
            await asyncio.wait(recoveries)
        await self._target.clear_faults()
        self.record("all faults cleared")

    def record(self, text: str) -> None:
        """Record an event for debugging failed runs."""
        self.history.append(f"{asyncio.get_running_loop().time():7.1f} s  {text}")
        if self._log is not None:
            self._log(text)

    def change_load(self) -> None:
        """Change the load."""
        people = self._rng.randrange(PEOPLE_PER_MEMBER // 2, LOAD_MAX * PEOPLE_PER_MEMBER)
        self.record(f"{people} people")
        self._target.set_occupancy(people)

    async def kill(self) -> None:
        """Kill a member and schedule its restart."""
        index = self._random_member()
        if index is not None:
            self.record(f"kill member {index}")
            await self._target.kill(index)
            seconds = self._seconds(1.0, 12.0)
            self._later(seconds, lambda: self._target.restart(index))

    async def pause(self) -> None:
        index, seconds = self._random_member(), self._seconds(2.0, 40.0)
        if index is not None:
            self.record(f"pause member {index} for {seconds:.1f} s")
            self._target.freeze(index)

            async def recover() -> None:
                self._target.thaw(index)

            self._later(seconds, recover)

    async def cut_store(self) -> None:
        await self._cut("store")

    async def cut_peers(self) -> None:
        await self._cut("peers")

    async def cut_prometheus(self) -> None:
        await self._cut("prometheus")

    async def store_down(self) -> None:
        self._down("store")

    async def prometheus_down(self) -> None:
        self._down("prometheus")

    async def clock(self) -> None:
        """Skew or reset a member's clock."""
        index = self._random_member()
        if index is not None:
            skew_s = self._rng.uniform(-OFFSET_S_MAX, OFFSET_S_MAX) * self._pace
            offset_s = self._rng.choice((0.0, skew_s))
            self.record(f"the clock of member {index} is skewed by {offset_s:.1f} s")
            await self._target.set_clock(index, offset_s)

    async def wipe(self) -> None:
        self.record("the store is wiped")
        await self._target.wipe()

    async def _cut(self, link: Link) -> None:
        index, seconds = self._random_member(), self._seconds(5.0, 60.0)
        if index is not None:
            self.record(f"member {index} is partitioned from {link} for {seconds:.1f} s")
            await self._target.cut(index, link, is_cut=True)
            self._later(seconds, lambda: self._target.cut(index, link, is_cut=False))

    def _down(self, service: Literal["store", "prometheus"]) -> None:
        seconds = self._seconds(5.0, 60.0)
        self.record(f"{service} is down for {seconds:.1f} s")
        self._target.down(service, is_down=True)

        async def recover() -> None:
            self._target.down(service, is_down=False)

        self._later(seconds, recover)

    def _seconds(self, low: float, high: float) -> float:
        return self._rng.uniform(low, high) * self._pace

    def _random_member(self) -> int | None:
        active = self._target.active
        return self._rng.choice(active) if active else None

    def _later(self, seconds: float, recover: Callable[[], Awaitable[None]]) -> None:
        async def wait() -> None:
            await asyncio.sleep(seconds)
            await recover()

        task = asyncio.create_task(wait())
        self._recoveries.append(task)
        task.add_done_callback(self._recoveries.remove)


Injection: TypeAlias = Callable[[FaultInjector], Awaitable[None]]
INJECTIONS: Final[dict[str, tuple[Injection, ...]]] = {
    "kill": (FaultInjector.kill, FaultInjector.kill),
    "pause": (FaultInjector.pause,),
    "partition": (
        FaultInjector.cut_store,
        FaultInjector.cut_peers,
        FaultInjector.cut_prometheus,
        FaultInjector.store_down,
        FaultInjector.prometheus_down,
    ),
    "clock": (FaultInjector.clock,),
    "wipe": (FaultInjector.wipe,),
}
