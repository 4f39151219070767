"""Runs members as local processes and injects faults into them."""

import asyncio
import os
import signal
import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, Literal, Never

import aiohttp
import msgspec

from examples.rooms.faults import Link
from examples.rooms.scaler import Scaler, ScalingMetrics
from examples.rooms.settings import name_of
from examples.rooms.state import MemberState
from examples.rooms.store_hosts import StoreHost
from examples.rooms.switches import FaultSwitches
from examples.rooms.users import Users
from springtide.base.errors import SpringtideError

POLL_S: Final = 0.3
POLL_TIMEOUT_S: Final = 1.0
START_S_MAX: Final = 20.0
GRACE_S: Final = 60.0
ROOT: Final = Path(__file__).resolve().parents[2]


class MemberStartError(SpringtideError):
    """A member exited before it printed its address; see its log."""


class MemberProcess:
    def __init__(self, child: asyncio.subprocess.Process, address: str) -> None:
        self.child = child
        self.address = address
        self.is_frozen = False
        self.switches = FaultSwitches()
        self.state: MemberState | None = None

    def signal(self, number: signal.Signals) -> None:
        """Send a signal unless the process has exited."""
        with suppress(ProcessLookupError):
            self.child.send_signal(number)


class ProcessManager:
    """Implements `Hosts` and `FaultTarget` with subprocesses."""

    def __init__(
        self, folder: Path, store_host: StoreHost, *, pace: float, members_max: int
    ) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        self._folder = folder
        self._store_host = store_host
        self._pace = pace
        self._members_max = members_max
        self._session = aiohttp.ClientSession()
        self._is_prometheus_down = False
        self.processes: dict[int, MemberProcess] = {}
        self._starting: set[int] = set()
        self.scaler: Scaler | None = None
        self.users: Users | None = None
        self.forced = 0

    @property
    def states(self) -> list[MemberState]:
        """Return the states of the members that respond."""
        states = (self.processes[index].state for index in sorted(self.processes))
        return [state for state in states if state is not None]

    def ready_addresses(self) -> Sequence[str]:
        """Return the addresses of Ready members."""
        return [
            process.address
            for process in self.processes.values()
            if process.state is not None and process.state.is_ready
        ]

    async def watch(self) -> Never:
        """Poll the state of every member until cancelled."""
        while True:
            await asyncio.gather(
                *(self._poll(process) for process in list(self.processes.values()))
            )
            await asyncio.sleep(POLL_S)

    async def _poll(self, process: MemberProcess) -> None:
        try:
            async with asyncio.timeout(POLL_TIMEOUT_S):
                async with self._session.get(f"http://{process.address}/state") as response:
                    process.state = msgspec.json.decode(await response.read(), type=MemberState)
        except aiohttp.ClientError, OSError, TimeoutError, msgspec.MsgspecError:
            process.state = None

    # -- Hosts

    def exported(self) -> list[ScalingMetrics]:
        if self._is_prometheus_down:
            return []
        return [ScalingMetrics(state.expected, state.stateful_index) for state in self.states]

    async def start(self, index: int) -> None:
        """Start a member, unless it is running or starting, and wait until it listens."""
        if index in self._starting or index in self.processes:
            return
        self._starting.add(index)
        try:
            self.processes[index] = await self._spawn(index)
        finally:
            self._starting.discard(index)

    async def _spawn(self, index: int) -> MemberProcess:
        log = os.open(self._log(index), os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644)
        try:
            child = await asyncio.create_subprocess_exec(
                *await self._command(index), stdout=asyncio.subprocess.PIPE, stderr=log, cwd=ROOT
            )
        finally:
            os.close(log)
        assert child.stdout is not None
        try:
            async with asyncio.timeout(START_S_MAX):
                address = (await child.stdout.readline()).decode().strip()
        except BaseException:
            # An orphaned process would keep the journal locked.
            child.kill()
            await child.wait()
            raise
        if not address:
            code = await child.wait()
            raise MemberStartError(
                f"Member {index} exited with {code} during start-up: {self._last_log_line(index)}"
            )
        return MemberProcess(child, address)

    def _log(self, index: int) -> Path:
        return self._folder / f"{name_of(index)}.log"

    def _last_log_line(self, index: int) -> str:
        text = self._log(index).read_text(errors="replace").strip()
        return text.rpartition("\n")[2] or "no output."

    async def _command(self, index: int) -> list[str]:
        replicas = self.scaler.replicas if self.scaler is not None else index
        flags = {
            "index": index,
            "disk": self._folder,
            "store": await self._store_host.url_for(name_of(index)),
            "pace": self._pace,
            "members-max": self._members_max,
            "replicas": replicas,
            "grace": GRACE_S,
        }
        args = [arg for name, value in flags.items() for arg in (f"--{name}", str(value))]
        return [sys.executable, "-m", "examples.rooms.process", *args]

    async def stop(self, index: int) -> None:
        """Send SIGTERM and wait for the member to exit."""
        process = self.processes.get(index)
        if process is None:
            return
        process.signal(signal.SIGTERM)
        try:
            async with asyncio.timeout(GRACE_S):
                await process.child.wait()
        except TimeoutError:
            self.forced += 1
            process.signal(signal.SIGKILL)
            await process.child.wait()
        if self.processes.get(index) is process:
            del self.processes[index]

    # -- FaultTarget

    @property
    def active(self) -> list[int]:
        return sorted(index for index, process in self.processes.items() if not process.is_frozen)

    async def kill(self, index: int) -> None:
        process = self.processes.pop(index)
        process.signal(signal.SIGKILL)
        await process.child.wait()

    async def restart(self, index: int) -> None:
        assert self.scaler is not None
        if index <= self.scaler.replicas and index not in self.processes:
            await self.start(index)

    def freeze(self, index: int) -> None:
        self.processes[index].is_frozen = True
        self.processes[index].signal(signal.SIGSTOP)

    def thaw(self, index: int) -> None:
        process = self.processes.get(index)
        if process is not None:
            process.is_frozen = False
            process.signal(signal.SIGCONT)

    async def cut(self, index: int, link: Link, *, is_cut: bool) -> None:
        process = self.processes.get(index)
        if link == "store":
            self._store_host.cut(name_of(index), is_cut=is_cut)
        elif process is not None:
            if link == "peers":
                process.switches.cut_peers = is_cut
            else:
                process.switches.cut_prometheus = is_cut
            await self._switch(process)

    async def set_clock(self, index: int, offset_s: float) -> None:
        process = self.processes[index]
        process.switches.clock_offset_s = offset_s
        await self._switch(process)

    async def _switch(self, process: MemberProcess) -> None:
        body = msgspec.json.encode(process.switches)
        with suppress(aiohttp.ClientError, OSError, TimeoutError):
            async with asyncio.timeout(POLL_TIMEOUT_S):
                async with self._session.post(
                    f"http://{process.address}/switches", data=body
                ) as response:
                    await response.read()

    async def wipe(self) -> None:
        await self._store_host.wipe()

    def down(self, service: Literal["store", "prometheus"], *, is_down: bool) -> None:
        if service == "store":
            self._store_host.down(is_down=is_down)
        else:
            self._is_prometheus_down = is_down

    async def clear_faults(self) -> None:
        assert self.scaler is not None
        self.down("store", is_down=False)
        self.down("prometheus", is_down=False)
        for index in range(1, self._members_max + 1):
            self._store_host.cut(name_of(index), is_cut=False)
        for index, process in list(self.processes.items()):
            self.thaw(index)
            process.switches = FaultSwitches()
            await self._switch(process)
        for index in range(1, self.scaler.replicas + 1):
            await self.restart(index)

    def set_occupancy(self, people: int) -> None:
        assert self.users is not None
        self.users.set_occupancy(people)

    async def close(self) -> None:
        """Kill all processes and keep their journals."""
        for process in self.processes.values():
            process.signal(signal.SIGKILL)
            await process.child.wait()
        await self._session.close()
