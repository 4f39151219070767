"""Runs the demo: member processes, simulated users and a final consistency report.

python -m examples.rooms --seconds 60 --members 6
python -m examples.rooms --seconds 60 --faults kill,pause,partition,clock,wipe --seed 7
"""

import asyncio
import tempfile
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from random import Random
from typing import Any, Final, Never

import msgspec

from examples.rooms.calling import HttpPeers
from examples.rooms.checking import ConsistencyChecker
from examples.rooms.crew import ProcessManager
from examples.rooms.places import in_etcd, in_memory
from examples.rooms.scaler import Scaler
from examples.rooms.settings import PEOPLE_EACH, down_window_s
from examples.rooms.state import MemberState
from examples.rooms.timeline import headline, line, verdict
from examples.rooms.users import Users
from examples.rooms.weather import FaultInjector
from springtide.edge.machine import MachineClock

MEMBERS_FIRST: Final = 3
READY_S_MAX: Final = 60.0
SETTLE_S_MAX: Final = 120.0
LINE_S: Final = 1.0
POLL_S: Final = 0.2
READY_MEMBERS_MIN: Final = 2
WAVES: Final = 4
"""Number of load changes per run."""


class DemoOptions(msgspec.Struct, frozen=True, kw_only=True):
    seconds: float = 60.0
    members: int = 6
    rooms: int = 24
    users: int = 8
    seed: int = 1
    faults: tuple[str, ...] = ()
    pace: float = 0.1
    folder: str = ""
    etcd: str = ""
    """Path of an etcd binary; empty selects the in-memory store."""


class DemoResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of a run. `is_in_peace` means that no faults were injected."""

    checker: ConsistencyChecker
    is_settled: bool
    moved: int
    is_in_peace: bool
    most: int
    least: int

    @property
    def is_well(self) -> bool:
        """Return whether the run was consistent and settled. Requests may fail only under faults."""
        is_answered = not self.is_in_peace or self.checker.tally.failed == 0
        return not self.checker.wrongs and self.is_settled and is_answered


async def run_demo(plan: DemoOptions, say: Callable[[str], None]) -> DemoResult:
    """Run the demo and pass progress lines to `say`."""
    with tempfile.TemporaryDirectory(prefix="rooms-") as made:
        folder = Path(plan.folder or made)
        async with _crew(plan, folder) as (crew, users):
            outcome = await _run_phases(plan, crew, users, say)
    for words in verdict(outcome.checker, moved=outcome.moved, is_settled=outcome.is_settled):
        say(words)
    return outcome


@asynccontextmanager
async def _crew(plan: DemoOptions, folder: Path) -> AsyncIterator[tuple[ProcessManager, Users]]:
    clock = MachineClock()
    meeting = in_etcd(plan.etcd, folder) if plan.etcd else in_memory(clock)
    async with meeting as place, HttpPeers() as peers:
        crew = ProcessManager(folder, place, pace=plan.pace, members_max=plan.members)
        first = min(MEMBERS_FIRST, plan.members)
        crew.scaler = Scaler(crew, clock, replicas=first, down_window_s=down_window_s(plan.pace))
        rng = Random(plan.seed)  # noqa: S311 - it is to be repeated
        users = Users(peers, crew.doors, clock=clock, rng=rng, think_s=0.3)
        crew.users = users
        try:
            yield crew, users
        finally:
            await crew.close()


async def _run_phases(
    plan: DemoOptions, crew: ProcessManager, users: Users, say: Callable[[str], None]
) -> DemoResult:
    assert crew.scaler is not None
    seen: list[int] = []
    begun_s = MachineClock().monotonic_s()

    def tell(words: str) -> None:
        say(f"{MachineClock().monotonic_s() - begun_s:6.1f} s  {words}")

    async with asyncio.TaskGroup() as group:
        going: list[asyncio.Task[Any]] = [
            group.create_task(crew.watch()),
            group.create_task(crew.scaler.run()),
        ]
        await _until(lambda: len(crew.doors()) >= READY_MEMBERS_MIN, timeout_s=READY_S_MAX)
        await users.open(plan.rooms, people=crew.scaler.replicas * PEOPLE_EACH * 9 // 10)
        for index, process in sorted(crew.processes.items()):
            say(f"Member {index} listens on http://{process.address}.")
        say(headline(plan.members))
        going.append(group.create_task(_timeline(crew, users.checker, tell, seen)))
        talking = [group.create_task(users.talk()) for _ in range(plan.users)]
        await _inject_faults(plan, crew, tell)
        is_settled = await _until(lambda: _is_settled(crew.states, crew), timeout_s=SETTLE_S_MAX)
        for task in talking:
            task.cancel()
        await users.all_there()
        for task in going:
            task.cancel()
    return DemoResult(
        checker=users.checker,
        is_settled=is_settled,
        moved=sum(each.moved for each in crew.states),
        is_in_peace=not plan.faults,
        most=max(seen, default=0),
        least=min(seen, default=0),
    )


async def _inject_faults(
    plan: DemoOptions, crew: ProcessManager, tell: Callable[[str], None]
) -> None:
    """Vary the load and inject faults for the configured duration."""
    async with asyncio.TaskGroup() as group:
        waves = group.create_task(_waves(plan, crew, tell))
        rng = Random(plan.seed + 1)  # noqa: S311 - it is to be repeated
        weather = FaultInjector(crew, rng, faults=plan.faults, pace=max(plan.pace, 0.2), tell=tell)
        broken = group.create_task(weather.run()) if plan.faults else None
        await asyncio.sleep(plan.seconds)
        waves.cancel()
        if broken is not None:
            broken.cancel()
    await weather.calm()


async def _waves(plan: DemoOptions, crew: ProcessManager, tell: Callable[[str], None]) -> None:
    sizes = (plan.members, max(2, plan.members // 3)) * (WAVES // 2)
    for members in sizes:
        people = members * PEOPLE_EACH * 95 // 100
        tell(f"{people} people now, which needs {members} members.")
        crew.crowd(people)
        await asyncio.sleep(plan.seconds / WAVES)


async def _timeline(
    crew: ProcessManager, checker: ConsistencyChecker, tell: Callable[[str], None], seen: list[int]
) -> Never:
    while True:
        seen.append(len(crew.processes))
        tell(line(crew.states, checker))
        await asyncio.sleep(LINE_S)


async def _until(condition: Callable[[], bool], *, timeout_s: float) -> bool:
    """Poll a condition and return whether it held before the timeout."""
    for _ in range(int(timeout_s / POLL_S)):
        if condition():
            return True
        await asyncio.sleep(POLL_S)
    return False


def _is_settled(states: list[MemberState], crew: ProcessManager) -> bool:
    assert crew.scaler is not None
    assert crew.users is not None
    if not states or len(states) != crew.scaler.replicas:
        return False
    expects = {(each.generation, each.expect, each.current) for each in states}
    rooms = [room for each in states for room in each.rooms]
    is_one = len(expects) == 1 and all(
        each.expect == each.current == len(states) for each in states
    )
    return is_one and len(rooms) == len(set(rooms)) == len(crew.users.checker.rooms)
