"""Size and time limits on request headers.

The connection is aborted if a client stays silent, sends headers too slowly or without end, or
keeps sending a body after the response.
"""

import asyncio
from collections.abc import Callable
from typing import Any, Final

from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol

HEAD_S_MAX: Final = 15.0
HEAD_BYTES_MAX: Final = 64 << 10
PEER: Final = "peer"
"""The ASGI state key of the client certificate; the value is None without one."""


class BoundedProtocol(HttpToolsProtocol):
    """uvicorn's HTTP/1.1 protocol with header limits."""

    def __init__(
        self, *, head_s_max: float, on_disconnect: Callable[[], None], **settings: Any
    ) -> None:
        super().__init__(**settings)
        self._head_s_max = head_s_max
        self._on_disconnect = on_disconnect
        self._head_bytes = 0
        self._fields_bytes = 0
        self._is_in_head = False
        self._has_request = False
        self._head_timer: asyncio.TimerHandle | None = None

    @property
    def idle_deadline_s(self) -> float | None:
        """Return the keep-alive deadline, or None while a request is in progress."""
        idle = self.timeout_keep_alive_task
        return None if idle is None else idle.when()

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self._start_head_timer()

    def data_received(self, data: bytes | memoryview) -> None:
        self._head_bytes += len(data) if self._is_in_head else 0
        if self._head_bytes > HEAD_BYTES_MAX:
            self._abort()
            return
        super().data_received(data)
        # Incomplete headers, blank lines or the rest of an unread body must not keep the connection open.
        if self._head_timer is None and (self._is_in_head or self._is_idle_without_timer()):
            self._start_head_timer()

    def on_message_begin(self) -> None:
        self._is_in_head = True
        self._head_bytes = self._fields_bytes = 0
        super().on_message_begin()
        self.scope["state"][PEER] = _certificate(self.transport)

    def on_url(self, url: bytes) -> None:
        self._count(len(url))
        super().on_url(url)

    def on_header(self, name: bytes, value: bytes) -> None:
        self._count(len(name) + len(value) + len(b": \r\n"))
        super().on_header(name, value)

    def on_headers_complete(self) -> None:
        self._is_in_head = False
        self._has_request = True
        self._cancel_head_timer()
        super().on_headers_complete()

    def connection_lost(self, exc: Exception | None) -> None:
        self._cancel_head_timer()
        self._unset_keepalive_if_required()
        super().connection_lost(exc)
        self._on_disconnect()

    def _count(self, size: int) -> None:
        """Count parsed bytes, which catches oversized headers that arrive in one read."""
        self._fields_bytes += size
        if self._fields_bytes > HEAD_BYTES_MAX:
            raise ValueError("The request headers are too large.")

    def _is_idle_without_timer(self) -> bool:
        has_responded = not self._has_request or self.cycle.response_complete
        return has_responded and self.idle_deadline_s is None

    def _start_head_timer(self) -> None:
        self._head_timer = self.loop.call_later(self._head_s_max, self._abort)

    def _cancel_head_timer(self) -> None:
        if self._head_timer is not None:
            self._head_timer.cancel()
            self._head_timer = None

    def _abort(self) -> None:
        self._cancel_head_timer()
        if not self.transport.is_closing():
            self.transport.abort()


def _certificate(transport: asyncio.Transport) -> dict[str, Any] | None:
    connection = transport.get_extra_info("ssl_object")
    return None if connection is None else (connection.getpeercert() or None)
