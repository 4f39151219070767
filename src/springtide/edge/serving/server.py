"""Listening sockets, and a uvicorn server with connection limits and graceful shutdown."""

import asyncio
import socket
import ssl
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from operator import itemgetter
from pathlib import Path
from typing import Final, Never

import msgspec
import uvicorn
from uvicorn._types import ASGI3Application

from springtide.base.errors import SpringtideError
from springtide.edge.serving.connection_limit import AcceptOptions, ConnectionLimiter, ReleaseSlot
from springtide.edge.serving.protocol import HEAD_S_MAX, BoundedProtocol

_WILDCARDS: Final = ("", "0.0.0.0", "::")  # noqa: S104 - only compared with
BACKLOG: Final = 1024
TICK_S: Final = 1.0
"""Refresh interval of the `Date` header, which has one-second resolution."""
CLOSE_S: Final = 0.005
"""Time at shutdown to notice the clients that have just disconnected."""
CONNECTIONS_MAX: Final = 1024
"""Includes handshakes. Further clients wait in the backlog."""
IDLE_S_MAX: Final = 120
"""Longer than kube-scheduler's idle timeout (90 s), so the client closes first."""


class ListenError(SpringtideError):
    """The address is invalid or cannot be bound."""


SocketType = socket.socket
"""The field `socket` would shadow the module in its own annotation."""


class Listener(msgspec.Struct, frozen=True, kw_only=True):
    """A listening socket and its bound address."""

    socket: SocketType
    host: str
    port: int


def open_listener(address: str) -> Listener:
    """Listen on an address such as `0.0.0.0:443` or `:80`. Raises `ListenError`."""
    host, colon, port = address.rpartition(":")
    host = host.removeprefix("[").removesuffix("]")
    if not colon or not port.isdecimal() or not 0 <= int(port) < 1 << 16:
        raise ListenError(
            f'"{address}" is not a valid listen address; use host:port, for example 0.0.0.0:443.'
        )
    # As in Go, a wildcard of either family serves both.
    is_dual = host in _WILDCARDS and socket.has_dualstack_ipv6()
    family = socket.AF_INET6 if is_dual or ":" in host else socket.AF_INET
    try:
        listener = socket.create_server(
            ("::" if is_dual else host, int(port)),
            family=family,
            backlog=BACKLOG,
            dualstack_ipv6=is_dual,
        )
    except OSError as error:
        raise ListenError(
            f"Cannot listen on {address}: {error.strerror or error}. Choose another address, "
            "or stop the process that uses it."
        ) from error
    listener.settimeout(0.0)
    # Inherited by connections; asyncio sets it only on sockets with an explicit protocol. Headers
    # and body are sent separately, so the body would otherwise wait 40 ms for an ACK.
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    bound = listener.getsockname()
    return Listener(socket=listener, host=bound[0], port=bound[1])


def open_unix_listener(path: str) -> Listener:
    """Listen on a Unix socket for every user who can reach its folder. Raises `ListenError`."""
    listener = socket.socket(socket.AF_UNIX)
    try:
        # The file outlasts a process that was killed.
        Path(path).unlink(missing_ok=True)
        listener.bind(path)
        Path(path).chmod(0o666)
        listener.listen(BACKLOG)
    except OSError as error:
        listener.close()
        raise ListenError(
            f"Cannot listen on {path}: {error.strerror or error}. Make its folder writable."
        ) from error
    listener.settimeout(0.0)
    return Listener(socket=listener, host=path, port=0)


class _Server(uvicorn.Server):
    """A uvicorn server that accepts through a `ConnectionLimiter`."""

    def __init__(self, config: uvicorn.Config, *, connections_max: int, head_s_max: float) -> None:
        self._exit_requested = asyncio.Event()
        super().__init__(config)
        self._connections_max = connections_max
        self._head_s_max = head_s_max
        self._limiters: list[ConnectionLimiter] = []
        self._accept_tasks: list[asyncio.Task[Never]] = []

    @contextmanager
    def capture_signals(self) -> Iterator[None]:
        """Leave signal handling to the caller."""
        yield

    @property
    def should_exit(self) -> bool:
        return self._exit_requested.is_set()

    @should_exit.setter
    def should_exit(self, value: bool) -> None:
        (self._exit_requested.set if value else self._exit_requested.clear)()

    async def main_loop(self) -> None:
        """Tick once per second; uvicorn's ten ticks dominate the CPU use of an idle server."""
        while not await self.on_tick(0):
            with suppress(TimeoutError):
                async with asyncio.timeout(TICK_S):
                    await self._exit_requested.wait()

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        options = AcceptOptions(
            create_protocol=self._create_protocol,
            close_idle=self._close_idle,
            connections_max=self._connections_max,
            handshake_s_max=self._head_s_max,
            tls=self.config.ssl,
        )
        self._limiters = [ConnectionLimiter(sock, options) for sock in sockets or ()]
        self._accept_tasks = [
            asyncio.create_task(limiter.accept_forever()) for limiter in self._limiters
        ]
        self.servers = []
        self.started = True

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        """Stop accepting connections and drain in-flight requests."""
        for task in self._accept_tasks:
            task.cancel()
        await asyncio.gather(*self._accept_tasks, return_exceptions=True)
        for limiter in self._limiters:
            limiter.close()
        for sock in sockets or ():
            sock.close()
        # uvicorn always waits a tenth of a second, which a server without clients does not need.
        await asyncio.sleep(CLOSE_S)
        if self.server_state.connections or self.server_state.tasks:
            await super().shutdown()

    def _create_protocol(self, release: ReleaseSlot) -> BoundedProtocol:
        return BoundedProtocol(
            config=self.config,
            server_state=self.server_state,
            app_state={},
            head_s_max=self._head_s_max,
            on_disconnect=release,
        )

    def _close_idle(self) -> None:
        idle = [
            (connection.idle_deadline_s, connection)
            for connection in self.server_state.connections
            if isinstance(connection, BoundedProtocol) and connection.idle_deadline_s is not None
        ]
        if idle:
            _, longest = min(idle, key=itemgetter(0))
            longest.shutdown()


def server_for(
    application: ASGI3Application,
    *,
    tls: ssl.SSLContext | None = None,
    drain_s: float,
    head_s_max: float = HEAD_S_MAX,
    connections_max: int = CONNECTIONS_MAX,
) -> uvicorn.Server:
    """Create a server. Run it with `serve(sockets=[...])`; set `should_exit` to stop it."""
    config = uvicorn.Config(
        application,
        http=BoundedProtocol,
        ws="none",
        lifespan="off",
        interface="asgi3",
        log_config=None,
        access_log=False,
        proxy_headers=False,
        server_header=False,
        backlog=BACKLOG,
        timeout_keep_alive=IDLE_S_MAX,
        timeout_graceful_shutdown=max(1, round(drain_s)),
        ssl_context_factory=None if tls is None else (lambda _config, _default: tls),
    )
    return _Server(config, connections_max=connections_max, head_s_max=head_s_max)
