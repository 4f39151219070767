"""A TCP proxy that can refuse, delay, truncate or silently drop traffic."""

import asyncio
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, closing, suppress
from enum import Enum, auto
from typing import Final

CHUNK_BYTES: Final = 64 << 10
REQUEST: Final = b" HTTP/1.1\r\n"


class ProxyMode(Enum):
    PASS = auto()
    REFUSE = auto()
    SWALLOW = auto()
    DELAY = auto()
    CUT = auto()


class TcpProxy:
    """Listens on `port` and forwards to `upstream_port` on loopback."""

    def __init__(self, server: asyncio.Server, upstream_port: int) -> None:
        self.upstream_port = upstream_port
        self.mode = ProxyMode.PASS
        self.port = int(server.sockets[0].getsockname()[1])
        self.connections = 0
        self.requests = 0
        self.connected_at_s: list[float] = []
        self.delay_s = 0.0
        self.cut_after_bytes = 0
        self._writers: set[asyncio.StreamWriter] = set()
        self._frozen: set[asyncio.StreamWriter] = set()
        self._last_requests: dict[asyncio.StreamWriter, bytes] = {}
        self._hold_pattern = b""
        self._released = asyncio.Event()

    def set_mode(self, mode: ProxyMode) -> None:
        """Set the mode. All modes but SWALLOW and DELAY close open connections."""
        self.mode = mode
        if mode not in {ProxyMode.SWALLOW, ProxyMode.DELAY}:
            self.drop()

    def freeze(self, pattern: bytes = b"") -> None:
        """Stop responses on connections whose last request contains `pattern`."""
        self._frozen |= self.matching_connections(pattern)

    def matching_connections(self, pattern: bytes) -> frozenset[asyncio.StreamWriter]:
        """Return the connections whose last request contains `pattern`."""
        return frozenset(
            writer for writer, request in self._last_requests.items() if pattern in request
        )

    def hold(self, pattern: bytes) -> None:
        """Hold requests that contain `pattern`."""
        self._hold_pattern = pattern

    def release(self) -> None:
        """Release held requests."""
        self._hold_pattern = b""
        self._released.set()

    def drop(self) -> None:
        """Abort all connections."""
        for writer in list(self._writers):
            writer.transport.abort()

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.connections += 1
        self.connected_at_s.append(time.monotonic())
        if self.mode is ProxyMode.REFUSE:
            writer.transport.abort()
            return
        try:
            with suppress(OSError):
                upstream_reader, upstream_writer = await asyncio.open_connection(
                    "127.0.0.1", self.upstream_port
                )
                self._writers |= {writer, upstream_writer}
                pumps = (
                    self._forward(reader, upstream_writer, client=writer),
                    self._forward(upstream_reader, writer),
                )
                with closing(upstream_writer):
                    await asyncio.gather(*pumps)
        except asyncio.CancelledError:
            # asyncio logs cancelled connection handlers at shutdown.
            pass
        finally:
            writer.transport.abort()

    async def _forward(
        self,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
        *,
        client: asyncio.StreamWriter | None = None,
    ) -> None:
        try:
            while data := await reader.read(CHUNK_BYTES):
                if client is not None:
                    # The head and the body of a request may arrive separately.
                    before = (
                        b""
                        if REQUEST in data
                        else self._last_requests.get(client, b"")[-CHUNK_BYTES:]
                    )
                    self._last_requests[client] = before + data
                    self.requests += data.count(REQUEST)
                    if self._hold_pattern and self._hold_pattern in data:
                        await self._released.wait()
                if self.mode is ProxyMode.DELAY:
                    await asyncio.sleep(self.delay_s)
                is_cut = self.mode is ProxyMode.CUT and client is None
                if self.mode is not ProxyMode.SWALLOW and writer not in self._frozen:
                    writer.write(data[: self.cut_after_bytes] if is_cut else data)
                    await writer.drain()
                if is_cut:
                    break
        finally:
            writer.transport.abort()
            self._writers.discard(writer)
            self._last_requests.pop(writer, None)


@asynccontextmanager
async def tcp_proxy(upstream_port: int) -> AsyncIterator[TcpProxy]:
    proxies: list[TcpProxy] = []

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await proxies[0].serve(reader, writer)

    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    proxies.append(TcpProxy(server, upstream_port))
    try:
        yield proxies[0]
    finally:
        proxies[0].set_mode(ProxyMode.REFUSE)
        # Connections that are still being set up would leak if the loop ended now.
        await asyncio.sleep(0.05)
        server.close()
        proxies[0].drop()
