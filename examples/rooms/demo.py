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

from examples.rooms.checker import ConsistencyChecker
from examples.rooms.faults import FaultInjector
from examples.rooms.peer_client import HttpPeers
from examples.rooms.process_manager import ProcessManager
from examples.rooms.scaler import Scaler
from examples.rooms.settings import PEOPLE_PER_MEMBER, down_window_s
from examples.rooms.state import MemberState
from examples.rooms.store_hosts import in_etcd, in_memory
from examples.rooms.timeline import format_row, header, verdict
from examples.rooms.users import Users
from springtide.edge.machine import MachineClock

MEMBERS_FIRST: Final = 3
READY_S_MAX: Final = 60.0
SETTLE_S_MAX: Final = 120.0
ROW_INTERVAL_S: Final = 1.0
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
    """The result of a run."""

    checker: ConsistencyChecker
    is_settled: bool
    moved: int
    is_fault_free: bool
    members_max: int
    members_min: int

    @property
    def is_ok(self) -> bool:
        """Return whether the run was consistent and settled. Requests may fail only under faults."""
        is_served = not self.is_fault_free or self.checker.counts.failed == 0
        return not self.checker.violations and self.is_settled and is_served


async def run_demo(options: DemoOptions, write: Callable[[str], None]) -> DemoResult:
    """Run the demo and pass progress lines to `write`."""
    with tempfile.TemporaryDirectory(prefix="rooms-") as temporary:
        folder = Path(options.folder or temporary)
        async with _deployment(options, folder) as (manager, users):
            outcome = await _run_phases(options, manager, users, write)
    for text in verdict(outcome.checker, moved=outcome.moved, is_settled=outcome.is_settled):
        write(text)
    return outcome


@asynccontextmanager
async def _deployment(
    options: DemoOptions, folder: Path
) -> AsyncIterator[tuple[ProcessManager, Users]]:
    clock = MachineClock()
    hosting = in_etcd(options.etcd, folder) if options.etcd else in_memory(clock)
    async with hosting as store_host, HttpPeers() as peers:
        manager = ProcessManager(folder, store_host, pace=options.pace, members_max=options.members)
        first = min(MEMBERS_FIRST, options.members)
        manager.scaler = Scaler(
            manager, clock, replicas=first, down_window_s=down_window_s(options.pace)
        )
        rng = Random(options.seed)  # noqa: S311 - it is to be repeated
        users = Users(peers, manager.ready_addresses, clock=clock, rng=rng, think_s=0.3)
        manager.users = users
        try:
            yield manager, users
        finally:
            await manager.close()


async def _run_phases(
    options: DemoOptions, manager: ProcessManager, users: Users, write: Callable[[str], None]
) -> DemoResult:
    assert manager.scaler is not None
    sizes: list[int] = []
    started_s = MachineClock().monotonic_s()

    def log(text: str) -> None:
        write(f"{MachineClock().monotonic_s() - started_s:6.1f} s  {text}")

    async with asyncio.TaskGroup() as group:
        background: list[asyncio.Task[Any]] = [
            group.create_task(manager.watch()),
            group.create_task(manager.scaler.run()),
        ]
        await _until(
            lambda: len(manager.ready_addresses()) >= READY_MEMBERS_MIN, timeout_s=READY_S_MAX
        )
        await users.open(
            options.rooms, people=manager.scaler.replicas * PEOPLE_PER_MEMBER * 9 // 10
        )
        for index, process in sorted(manager.processes.items()):
            write(f"Member {index} listens on http://{process.address}.")
        write(header(options.members))
        background.append(group.create_task(_timeline(manager, users.checker, log, sizes)))
        clients = [group.create_task(users.simulate()) for _ in range(options.users)]
        await _inject_faults(options, manager, log)
        is_settled = await _until(
            lambda: _is_settled(manager.states, manager), timeout_s=SETTLE_S_MAX
        )
        for task in clients:
            task.cancel()
        await users.check_all_rooms()
        for task in background:
            task.cancel()
    return DemoResult(
        checker=users.checker,
        is_settled=is_settled,
        moved=sum(state.moved for state in manager.states),
        is_fault_free=not options.faults,
        members_max=max(sizes, default=0),
        members_min=min(sizes, default=0),
    )


async def _inject_faults(
    options: DemoOptions, manager: ProcessManager, log: Callable[[str], None]
) -> None:
    """Vary the load and inject faults for the configured duration."""
    async with asyncio.TaskGroup() as group:
        waves = group.create_task(_waves(options, manager, log))
        rng = Random(options.seed + 1)  # noqa: S311 - it is to be repeated
        injector = FaultInjector(
            manager, rng, faults=options.faults, pace=max(options.pace, 0.2), log=log
        )
        injecting = group.create_task(injector.run()) if options.faults else None
        await asyncio.sleep(options.seconds)
        waves.cancel()
        if injecting is not None:
            injecting.cancel()
    await injector.clear_faults()


async def _waves(options: DemoOptions, manager: ProcessManager, log: Callable[[str], None]) -> None:
    sizes = (options.members, max(2, options.members // 3)) * (WAVES // 2)
    for members in sizes:
        people = members * PEOPLE_PER_MEMBER * 95 // 100
        log(f"{people} people now, which needs {members} members.")
        manager.set_occupancy(people)
        await asyncio.sleep(options.seconds / WAVES)


async def _timeline(
    manager: ProcessManager,
    checker: ConsistencyChecker,
    log: Callable[[str], None],
    sizes: list[int],
) -> Never:
    while True:
        sizes.append(len(manager.processes))
        log(format_row(manager.states, checker))
        await asyncio.sleep(ROW_INTERVAL_S)


async def _until(condition: Callable[[], bool], *, timeout_s: float) -> bool:
    """Poll a condition and return whether it held before the timeout."""
    for _ in range(int(timeout_s / POLL_S)):
        if condition():
            return True
        await asyncio.sleep(POLL_S)
    return False


def _is_settled(states: list[MemberState], manager: ProcessManager) -> bool:
    assert manager.scaler is not None
    assert manager.users is not None
    if not states or len(states) != manager.scaler.replicas:
        return False
    expects = {(state.generation, state.expect, state.current) for state in states}
    rooms = [room for state in states for room in state.rooms]
    is_agreed = len(expects) == 1 and all(
        state.expect == state.current == len(states) for state in states
    )
    return is_agreed and len(rooms) == len(set(rooms)) == len(manager.users.checker.rooms)
