"""Hosts the members' store, in memory or in etcd, with fault injection."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Final, Protocol

from aiohttp import web

from examples.rooms.etcd import EtcdServer
from examples.rooms.lines import PausableProxy
from examples.rooms.meeting import StoreServer
from examples.rooms.settings import ETCD, MEMBER_TTL_S
from springtide.base.clock import Clock
from springtide.replicas.store import MemoryBackend

HOST: Final = "127.0.0.1"


class StoreHost(Protocol):
    """A running store that can be made to fail."""

    async def way(self, member: str) -> str:
        """Return the store's URL for a member."""
        ...

    def cut(self, member: str, *, is_cut: bool) -> None:
        """Partition a member from the store, or reconnect it."""
        ...

    def down(self, *, is_down: bool) -> None:
        """Start or end an outage."""
        ...

    async def wipe(self) -> None:
        """Delete all data."""
        ...


class MemoryHost:
    """An in-memory store served by this process."""

    def __init__(self, meeting: StoreServer, url: str) -> None:
        self._meeting = meeting
        self._url = url

    async def way(self, member: str) -> str:
        del member
        return self._url

    def cut(self, member: str, *, is_cut: bool) -> None:
        (self._meeting.cut.add if is_cut else self._meeting.cut.discard)(member)

    def down(self, *, is_down: bool) -> None:
        self._meeting.site.is_down = is_down

    async def wipe(self) -> None:
        self._meeting.site.wipe()


class EtcdHost:
    """An etcd process with one proxy per member."""

    def __init__(self, server: EtcdServer) -> None:
        self._server = server
        self._lines: dict[str, PausableProxy] = {}
        self._is_down = False
        self._cut: set[str] = set()

    async def way(self, member: str) -> str:
        if member not in self._lines:
            self._lines[member] = PausableProxy(self._server.port)
            await self._lines[member].open()
            self._turn()
        return f"{ETCD}http://{HOST}:{self._lines[member].port}"

    def cut(self, member: str, *, is_cut: bool) -> None:
        (self._cut.add if is_cut else self._cut.discard)(member)
        self._turn()

    def down(self, *, is_down: bool) -> None:
        self._is_down = is_down
        self._turn()

    async def wipe(self) -> None:
        await self._server.wipe()

    async def close(self) -> None:
        """Close all proxies."""
        for each in self._lines.values():
            await each.close()

    def _turn(self) -> None:
        for member, each in self._lines.items():
            each.turn(is_open=not self._is_down and member not in self._cut)


@asynccontextmanager
async def in_memory(clock: Clock) -> AsyncIterator[StoreHost]:
    """Serve an in-memory store."""
    meeting = StoreServer(MemoryBackend(clock, member_ttl_s=MEMBER_TTL_S))
    application = web.Application()
    application.add_routes([web.post("/store", meeting.serve)])
    runner = web.AppRunner(application, access_log=None, shutdown_timeout=1.0)
    await runner.setup()
    try:
        await web.TCPSite(runner, HOST, 0).start()
        yield MemoryHost(meeting, f"http://{HOST}:{runner.addresses[0][1]}/store")
    finally:
        await runner.cleanup()


@asynccontextmanager
async def in_etcd(program: str, folder: Path) -> AsyncIterator[StoreHost]:
    """Run a local etcd."""
    server = EtcdServer(program, folder)
    place = EtcdHost(server)
    try:
        await server.start()
        yield place
    finally:
        await place.close()
        await server.close()
