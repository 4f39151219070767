"""A loopback TCP proxy that simulates network partitions."""

import asyncio
from contextlib import suppress
from typing import Final

CHUNK_BYTES: Final = 64 << 10
HOST: Final = "127.0.0.1"


class PausableProxy:
    """Forwards to a local port. Data sent while paused is delivered on resume."""

    def __init__(self, upstream_port: int) -> None:
        self._upstream_port = upstream_port
        self._is_open = asyncio.Event()
        self._is_open.set()
        self._server: asyncio.Server | None = None
        self._connections: set[asyncio.Task[None]] = set()
        self.port = 0

    async def open(self) -> None:
        self._server = await asyncio.start_server(self._serve, HOST, 0)
        self.port = self._server.sockets[0].getsockname()[1]

    def set_open(self, *, is_open: bool) -> None:
        """Resume or pause forwarding."""
        (self._is_open.set if is_open else self._is_open.clear)()

    async def close(self) -> None:
        """Stop listening and close all connections."""
        if self._server is not None:
            self._server.close()
        for task in self._connections:
            task.cancel()
        await asyncio.gather(*self._connections, return_exceptions=True)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.current_task()
        assert task is not None
        self._connections.add(task)
        try:
            with suppress(OSError, asyncio.CancelledError):
                await self._is_open.wait()
                await self._relay(reader, writer)
        finally:
            self._connections.discard(task)
            writer.transport.abort()

    async def _relay(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        upstream_reader, upstream_writer = await asyncio.open_connection(HOST, self._upstream_port)
        pumps = [
            asyncio.create_task(self._pump(reader, upstream_writer)),
            asyncio.create_task(self._pump(upstream_reader, writer)),
        ]
        try:
            await asyncio.wait(pumps, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for pump in pumps:
                pump.cancel()
            await asyncio.gather(*pumps, return_exceptions=True)
            upstream_writer.transport.abort()

    async def _pump(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        """Forward data and EOF, blocking while paused."""
        while chunk := await reader.read(CHUNK_BYTES):
            await self._is_open.wait()
            writer.write(chunk)
            await writer.drain()
        await self._is_open.wait()
        writer.close()
        await writer.wait_closed()
