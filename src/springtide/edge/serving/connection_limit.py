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
    """`meet` creates a protocol, and `make_room` closes an idle connection, if any."""

    meet: ProtocolFactory
    make_room: Callable[[], None]
    connections_max: int
    handshake_s_max: float
    tls: ssl.SSLContext | None = None


class ConnectionLimiter:
    """The accept loop of one listening socket."""

    def __init__(self, listening: socket.socket, house: AcceptOptions) -> None:
        self._listening = listening
        self._house = house
        self._inside: set[socket.socket] = set()
        self._meeting: set[asyncio.Task[None]] = set()
        self._left = asyncio.Event()

    async def admit(self) -> Never:
        """Accept connections until cancelled."""
        loop = asyncio.get_running_loop()
        while True:
            await self._wait_for_slot()
            try:
                client, _ = await loop.sock_accept(self._listening)
            except ConnectionAbortedError:
                continue
            except OSError:
                await asyncio.sleep(PAUSE_S)
                continue
            self._inside.add(client)
            task = loop.create_task(self._meet(client))
            self._meeting.add(task)
            task.add_done_callback(self._meeting.discard)
            # sock_accept does not yield while the backlog is non-empty.
            await asyncio.sleep(0)

    def close(self) -> None:
        """Cancel unfinished handshakes."""
        for each in self._meeting:
            each.cancel()

    async def _wait_for_slot(self) -> None:
        while len(self._inside) >= self._house.connections_max:
            self._left.clear()
            self._house.make_room()
            # Poll, because a connection may become idle in the meantime.
            with suppress(TimeoutError):
                async with asyncio.timeout(PAUSE_S):
                    await self._left.wait()

    async def _meet(self, client: socket.socket) -> None:
        def leave() -> None:
            self._inside.discard(client)
            self._left.set()

        house = self._house
        try:
            await asyncio.get_running_loop().connect_accepted_socket(
                lambda: house.meet(leave),
                client,
                ssl=house.tls,
                ssl_handshake_timeout=house.handshake_s_max if house.tls else None,
            )
        except OSError:
            # The handshake failed, and asyncio has closed the socket.
            leave()
