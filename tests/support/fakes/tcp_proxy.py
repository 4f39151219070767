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
    """Listens on `port` and forwards to the local port `before`."""

    def __init__(self, server: asyncio.Server, before: int) -> None:
        self.before = before
        self.mode = ProxyMode.PASS
        self.port = int(server.sockets[0].getsockname()[1])
        self.connected = 0
        self.requests = 0
        self.asked_at_s: list[float] = []
        self.delay_s = 0.0
        self.cut_after_bytes = 0
        self._writers: set[asyncio.StreamWriter] = set()
        self._frozen: set[asyncio.StreamWriter] = set()
        self._said: dict[asyncio.StreamWriter, bytes] = {}
        self._held = b""
        self._let = asyncio.Event()

    def turn(self, mode: ProxyMode) -> None:
        """Set the mode. All modes but SWALLOW and DELAY close open connections."""
        self.mode = mode
        if mode not in {ProxyMode.SWALLOW, ProxyMode.DELAY}:
            self.drop()

    def freeze(self, saying: bytes = b"") -> None:
        """Stop responses on connections whose last request contains `saying`."""
        self._frozen |= self.saying(saying)

    def saying(self, what: bytes) -> frozenset[asyncio.StreamWriter]:
        """Return the connections whose last request contains `what`."""
        return frozenset(each for each, said in self._said.items() if what in said)

    def hold(self, saying: bytes) -> None:
        """Hold requests that contain `saying`."""
        self._held = saying

    def let(self) -> None:
        """Release held requests."""
        self._held = b""
        self._let.set()

    def drop(self) -> None:
        """Abort all connections."""
        for writer in list(self._writers):
            writer.transport.abort()

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.connected += 1
        self.asked_at_s.append(time.monotonic())
        if self.mode is ProxyMode.REFUSE:
            writer.transport.abort()
            return
        try:
            with suppress(OSError):
                behind, ahead = await asyncio.open_connection("127.0.0.1", self.before)
                self._writers |= {writer, ahead}
                ways = self._pass(reader, ahead, of=writer), self._pass(behind, writer)
                with closing(ahead):
                    await asyncio.gather(*ways)
        except asyncio.CancelledError:
            # asyncio logs cancelled connection handlers at shutdown.
            pass
        finally:
            writer.transport.abort()

    async def _pass(
        self,
        reader: asyncio.StreamReader,
        writer: asyncio.StreamWriter,
        *,
        of: asyncio.StreamWriter | None = None,
    ) -> None:
        try:
            while data := await reader.read(CHUNK_BYTES):
                if of is not None:
                    # The head and the body of a request may arrive separately.
                    before = b"" if REQUEST in data else self._said.get(of, b"")[-CHUNK_BYTES:]
                    self._said[of] = before + data
                    self.requests += data.count(REQUEST)
                    if self._held and self._held in data:
                        await self._let.wait()
                if self.mode is ProxyMode.DELAY:
                    await asyncio.sleep(self.delay_s)
                is_cut = self.mode is ProxyMode.CUT and of is None
                if self.mode is not ProxyMode.SWALLOW and writer not in self._frozen:
                    writer.write(data[: self.cut_after_bytes] if is_cut else data)
                    await writer.drain()
                if is_cut:
                    break
        finally:
            writer.transport.abort()
            self._writers.discard(writer)
            self._said.pop(writer, None)


@asynccontextmanager
async def tcp_proxy(before: int) -> AsyncIterator[TcpProxy]:
    made: list[TcpProxy] = []

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await made[0].serve(reader, writer)

    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    made.append(TcpProxy(server, before))
    try:
        yield made[0]
    finally:
        made[0].turn(ProxyMode.REFUSE)
        # Connections that are still being set up would leak if the loop ended now.
        await asyncio.sleep(0.05)
        server.close()
        made[0].drop()
