"""Seeded fault injection: kills, pauses, partitions, clock skew, data loss and load.

Used for both real processes and virtual time.
"""

import asyncio
from collections.abc import Awaitable, Callable
from random import Random
from typing import Final, Literal, Never, Protocol, TypeAlias

from examples.rooms.settings import PEOPLE_EACH

GAP_S: Final = (4.0, 25.0)
"""Minimum and maximum interval between faults."""
FAULTS: Final = ("kill", "pause", "partition", "clock", "wipe")
CROWDS_MAX: Final = 9
"""Maximum load, in multiples of one member's capacity."""
OFFSET_S_MAX: Final = 20.0

Cut: TypeAlias = Literal["store", "peers", "prometheus"]


class FaultTarget(Protocol):
    """A deployment into which faults can be injected."""

    @property
    def living(self) -> list[int]:
        """Return the indexes of running members that are not paused."""
        ...

    async def kill(self, index: int) -> None:
        """Kill a member, as with SIGKILL."""
        ...

    async def start_again(self, index: int) -> None:
        """Restart a member if its index is within the replica count."""
        ...

    def freeze(self, index: int) -> None:
        """Pause a member, as with SIGSTOP."""
        ...

    def thaw(self, index: int) -> None:
        """Resume a paused member."""
        ...

    async def cut(self, index: int, what: Cut, *, is_cut: bool) -> None:
        """Partition or reconnect a member's current process."""
        ...

    async def set_clock(self, index: int, offset_s: float) -> None:
        """Skew a member's clock."""
        ...

    async def wipe(self) -> None:
        """Empty the store."""
        ...

    def down(self, what: Literal["store", "prometheus"], *, is_down: bool) -> None:
        """Start or end an outage."""
        ...

    async def mend(self) -> None:
        """Clear all faults and start missing members."""
        ...

    def crowd(self, people: int) -> None:
        """Set the total occupancy."""
        ...


class FaultInjector:
    """Injects faults in sequence and clears each after a delay."""

    def __init__(
        self,
        town: FaultTarget,
        rng: Random,
        *,
        faults: tuple[str, ...] = FAULTS,
        pace: float = 1.0,
        tell: Callable[[str], None] | None = None,
    ) -> None:
        self._town = town
        self._rng = rng
        self._pace = pace
        self._tell = tell
        self._breaks = [each for name in faults for each in INJECTIONS[name]]
        self._mending: list[asyncio.Task[None]] = []
        self.story: list[str] = []

    async def run(self) -> Never:
        """Inject faults until cancelled."""
        while True:
            await asyncio.sleep(self._rng.uniform(*GAP_S) * self._pace)
            if not self._breaks or self._rng.randrange(4) == 0:
                self.crowd()
            else:
                await self._rng.choice(self._breaks)(self)

    async def calm(self) -> None:
        """Clear all faults immediately."""
        mending = list(self._mending)
        for task in mending:
            task.cancel()
        if mending:
            await asyncio.wait(mending)
        await self._town.mend()
        self.tell("all faults cleared")

    def tell(self, words: str) -> None:
        """Record an event for debugging failed runs."""
        self.story.append(f"{asyncio.get_running_loop().time():7.1f} s  {words}")
        if self._tell is not None:
            self._tell(words)

    def crowd(self) -> None:
        """Change the load."""
        people = self._rng.randrange(PEOPLE_EACH // 2, CROWDS_MAX * PEOPLE_EACH)
        self.tell(f"{people} people")
        self._town.crowd(people)

    async def kill(self) -> None:
        """Kill a member and schedule its restart."""
        index = self._someone()
        if index is not None:
            self.tell(f"kill member {index}")
            await self._town.kill(index)
            seconds = self._seconds(1.0, 12.0)
            self._later(seconds, lambda: self._town.start_again(index))

    async def pause(self) -> None:
        index, seconds = self._someone(), self._seconds(2.0, 40.0)
        if index is not None:
            self.tell(f"pause member {index} for {seconds:.1f} s")
            self._town.freeze(index)

            async def mend() -> None:
                self._town.thaw(index)

            self._later(seconds, mend)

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
        index = self._someone()
        if index is not None:
            wrong_s = self._rng.uniform(-OFFSET_S_MAX, OFFSET_S_MAX) * self._pace
            offset_s = self._rng.choice((0.0, wrong_s))
            self.tell(f"the clock of member {index} is skewed by {offset_s:.1f} s")
            await self._town.set_clock(index, offset_s)

    async def wipe(self) -> None:
        self.tell("the store is wiped")
        await self._town.wipe()

    async def _cut(self, what: Cut) -> None:
        index, seconds = self._someone(), self._seconds(5.0, 60.0)
        if index is not None:
            self.tell(f"member {index} is partitioned from {what} for {seconds:.1f} s")
            await self._town.cut(index, what, is_cut=True)
            self._later(seconds, lambda: self._town.cut(index, what, is_cut=False))

    def _down(self, what: Literal["store", "prometheus"]) -> None:
        seconds = self._seconds(5.0, 60.0)
        self.tell(f"{what} is down for {seconds:.1f} s")
        self._town.down(what, is_down=True)

        async def mend() -> None:
            self._town.down(what, is_down=False)

        self._later(seconds, mend)

    def _seconds(self, least: float, most: float) -> float:
        return self._rng.uniform(least, most) * self._pace

    def _someone(self) -> int | None:
        living = self._town.living
        return self._rng.choice(living) if living else None

    def _later(self, seconds: float, mend: Callable[[], Awaitable[None]]) -> None:
        async def wait() -> None:
            await asyncio.sleep(seconds)
            await mend()

        task = asyncio.create_task(wait())
        self._mending.append(task)
        task.add_done_callback(self._mending.remove)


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
