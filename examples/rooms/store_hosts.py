"""Hosts the members' store, in memory or in etcd, with fault injection."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Final, Protocol

from aiohttp import web

from examples.rooms.etcd import EtcdServer
from examples.rooms.proxy import PausableProxy
from examples.rooms.settings import ETCD, MEMBER_TTL_S
from examples.rooms.store_server import StoreServer
from springtide.base.clock import Clock
from springtide.replicas.store import MemoryBackend

HOST: Final = "127.0.0.1"


class StoreHost(Protocol):
    """A running store that can be made to fail."""

    async def url_for(self, member: str) -> str:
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

    def __init__(self, server: StoreServer, url: str) -> None:
        self._server = server
        self._url = url

    async def url_for(self, member: str) -> str:
        del member
        return self._url

    def cut(self, member: str, *, is_cut: bool) -> None:
        (self._server.cut.add if is_cut else self._server.cut.discard)(member)

    def down(self, *, is_down: bool) -> None:
        self._server.backend.is_down = is_down

    async def wipe(self) -> None:
        self._server.backend.wipe()


class EtcdHost:
    """An etcd process with one proxy per member."""

    def __init__(self, server: EtcdServer) -> None:
        self._server = server
        self._proxies: dict[str, PausableProxy] = {}
        self._is_down = False
        self._cut: set[str] = set()

    async def url_for(self, member: str) -> str:
        if member not in self._proxies:
            self._proxies[member] = PausableProxy(self._server.port)
            await self._proxies[member].open()
            self._update_proxies()
        return f"{ETCD}http://{HOST}:{self._proxies[member].port}"

    def cut(self, member: str, *, is_cut: bool) -> None:
        (self._cut.add if is_cut else self._cut.discard)(member)
        self._update_proxies()

    def down(self, *, is_down: bool) -> None:
        self._is_down = is_down
        self._update_proxies()

    async def wipe(self) -> None:
        await self._server.wipe()

    async def close(self) -> None:
        """Close all proxies."""
        for proxy in self._proxies.values():
            await proxy.close()

    def _update_proxies(self) -> None:
        for member, proxy in self._proxies.items():
            proxy.set_open(is_open=not self._is_down and member not in self._cut)


@asynccontextmanager
async def in_memory(clock: Clock) -> AsyncIterator[StoreHost]:
    """Serve an in-memory store."""
    server = StoreServer(MemoryBackend(clock, member_ttl_s=MEMBER_TTL_S))
    application = web.Application()
    application.add_routes([web.post("/store", server.serve)])
    runner = web.AppRunner(application, access_log=None, shutdown_timeout=1.0)
    await runner.setup()
    try:
        await web.TCPSite(runner, HOST, 0).start()
        yield MemoryHost(server, f"http://{HOST}:{runner.addresses[0][1]}/store")
    finally:
        await runner.cleanup()


@asynccontextmanager
async def in_etcd(program: str, folder: Path) -> AsyncIterator[StoreHost]:
    """Run a local etcd."""
    server = EtcdServer(program, folder)
    host = EtcdHost(server)
    try:
        await server.start()
        yield host
    finally:
        await host.close()
        await server.close()
