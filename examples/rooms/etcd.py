"""Runs a local etcd whose data can be wiped."""

import asyncio
import shutil
import socket
from pathlib import Path
from typing import Final

import aiohttp

from springtide.base.errors import SpringtideError

HOST: Final = "127.0.0.1"
START_S_MAX: Final = 30.0
POLL_S: Final = 0.1


class EtcdStartError(SpringtideError):
    """etcd did not become healthy; see its log."""


class EtcdServer:
    """An etcd process that keeps its port across restarts."""

    def __init__(self, program: str, folder: Path) -> None:
        self._program = program
        self._data = folder / "etcd"
        self._log = folder / "etcd.log"
        self.port, self._peer_port = _free_ports(2)
        self._process: asyncio.subprocess.Process | None = None
        self._wiping: asyncio.Task[None] | None = None

    async def start(self) -> None:
        """Start etcd and wait until it is healthy, or raise `EtcdStartError`."""
        self._log.parent.mkdir(parents=True, exist_ok=True)
        with self._log.open("ab") as log:
            try:
                self._process = await asyncio.create_subprocess_exec(
                    *self._command(), stdout=log, stderr=log
                )
            except OSError as error:
                raise EtcdStartError(
                    f"{self._program} cannot be started: {error.strerror}."
                ) from error
        try:
            async with asyncio.timeout(START_S_MAX), aiohttp.ClientSession() as session:
                await self._wait_until_healthy(session)
        except TimeoutError as error:
            raise EtcdStartError(
                f"{self._program} did not become healthy; see {self._log}."
            ) from error

    async def stop(self) -> None:
        """Kill etcd without a graceful shutdown."""
        process, self._process = self._process, None
        if process is not None and process.returncode is None:
            process.kill()
            await process.wait()

    async def wipe(self) -> None:
        """Kill etcd, delete its data and restart it."""
        # Finish the restart even if the fault injector is cancelled.
        self._wiping = asyncio.create_task(self._wipe_and_restart())
        await asyncio.shield(self._wiping)

    async def close(self) -> None:
        """Stop etcd after any wipe in progress."""
        if self._wiping is not None:
            await asyncio.wait([self._wiping])
        await self.stop()

    async def _wipe_and_restart(self) -> None:
        await self.stop()
        await asyncio.to_thread(shutil.rmtree, self._data)
        await self.start()

    async def _wait_until_healthy(self, session: aiohttp.ClientSession) -> None:
        is_healthy = False
        while not is_healthy:
            await asyncio.sleep(POLL_S)
            is_healthy = await self._is_healthy(session)

    async def _is_healthy(self, session: aiohttp.ClientSession) -> bool:
        if self._process is None or self._process.returncode is not None:
            raise EtcdStartError(f"{self._program} exited; see {self._log}.")
        try:
            async with session.get(f"http://{HOST}:{self.port}/health") as response:
                return b"true" in await response.read()
        except aiohttp.ClientError:
            return False

    def _command(self) -> list[str]:
        clients, peers = f"http://{HOST}:{self.port}", f"http://{HOST}:{self._peer_port}"
        return [
            self._program,
            f"--data-dir={self._data}",
            f"--listen-client-urls={clients}",
            f"--advertise-client-urls={clients}",
            f"--listen-peer-urls={peers}",
            f"--initial-advertise-peer-urls={peers}",
            f"--initial-cluster=default={peers}",
            "--log-level=warn",
        ]


def _free_ports(count: int) -> list[int]:
    sockets = [socket.create_server((HOST, 0)) for _ in range(count)]
    ports = [int(sock.getsockname()[1]) for sock in sockets]
    for sock in sockets:
        sock.close()
    return ports
