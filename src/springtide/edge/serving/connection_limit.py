"""Accepts connections up to a limit.

At the limit, the longest-idle keep-alive connection is closed. If none is idle, new clients wait in
the kernel's backlog. TLS handshakes count towards the limit and have a timeout.
"""

import asyncio
import socket
import ssl
from collections.abc import Callable
from contextlib import suppress
from typing import Final, Never

import msgspec

PAUSE_S: Final = 0.1
"""Retry interval at the connection limit or after an accept error."""

ReleaseSlot = Callable[[], None]
ProtocolFactory = Callable[[ReleaseSlot], asyncio.Protocol]
"""Creates a connection's protocol, which must release its slot on disconnect."""


class AcceptOptions(msgspec.Struct, frozen=True, kw_only=True):
    """How a listener accepts connections. `close_idle` closes one idle connection, if any."""

    create_protocol: ProtocolFactory
    close_idle: Callable[[], None]
    connections_max: int
    handshake_s_max: float
    tls: ssl.SSLContext | None = None


class ConnectionLimiter:
    """The accept loop of one listening socket."""

    def __init__(self, listener: socket.socket, options: AcceptOptions) -> None:
        self._listener = listener
        self._options = options
        self._clients: set[socket.socket] = set()
        self._handshakes: set[asyncio.Task[None]] = set()
        self._slot_freed = asyncio.Event()

    async def accept_forever(self) -> Never:
        """Accept connections until cancelled."""
        loop = asyncio.get_running_loop()
        while True:
            await self._wait_for_slot()
            try:
                client, _ = await loop.sock_accept(self._listener)
            except ConnectionAbortedError:
                continue
            except OSError:
                await asyncio.sleep(PAUSE_S)
                continue
            self._clients.add(client)
            task = loop.create_task(self._connect(client))
            self._handshakes.add(task)
            task.add_done_callback(self._handshakes.discard)
            # sock_accept does not yield while the backlog is non-empty.
            await asyncio.sleep(0)

    def close(self) -> None:
        """Cancel unfinished handshakes."""
        for task in self._handshakes:
            task.cancel()

    async def _wait_for_slot(self) -> None:
        while len(self._clients) >= self._options.connections_max:
            self._slot_freed.clear()
            self._options.close_idle()
            # Poll, because a connection may become idle in the meantime.
            with suppress(TimeoutError):
                async with asyncio.timeout(PAUSE_S):
                    await self._slot_freed.wait()

    async def _connect(self, client: socket.socket) -> None:
        def release() -> None:
            self._clients.discard(client)
            self._slot_freed.set()

        options = self._options
        try:
            await asyncio.get_running_loop().connect_accepted_socket(
                lambda: options.create_protocol(release),
                client,
                ssl=options.tls,
                ssl_handshake_timeout=options.handshake_s_max if options.tls else None,
            )
        except OSError:
            # The handshake failed, and asyncio has closed the socket.
            release()
