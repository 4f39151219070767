"""Keep-alive HTTP/1.1 connections to an API server, with redirects and gzip."""

import asyncio
import zlib
from collections import deque
from collections.abc import Mapping
from typing import Final
from urllib.parse import quote, urljoin

from springtide.edge.kube.dialer import Dialer
from springtide.edge.kube.http_connection import (
    BodyObserver,
    HttpConnection,
    InvalidResponseError,
    OversizedResponseError,
)
from springtide.edge.kube.transport import ApiResponse
from springtide.edge.kube.urls import Url, parse_url

IDLE_S_MAX: Final = 15.0
"""Older connections are not reused, because a load balancer may have dropped them silently."""
REQUESTS_MAX: Final = 100
"""POST and PATCH have this limit to themselves, so that a burst cannot delay a lease renewal."""
REDIRECTS_MAX: Final = 10
_URL_SYNTAX: Final = "/%?&=:,@!$'()*+;"
_REDIRECTS: Final = (307, 308)
_GET_REDIRECTS: Final = (301, 302, 303, *_REDIRECTS)
_PUBLIC_HEADERS: Final = ("Accept", "Accept-Encoding", "Content-Type", "User-Agent")
"""The only headers that follow a redirect to another origin."""
_GZIP: Final = zlib.MAX_WBITS | 16

Headers = Mapping[str, str | tuple[str, ...]]
"""A tuple repeats its header."""


class ConnectionPool:
    """Sends requests to one server. The caller sets the timeouts. Failures raise `OSError`."""

    def __init__(self, server: Url, dialer: Dialer) -> None:
        self._server = server
        self._dialer = dialer
        self._write_slots = asyncio.Semaphore(REQUESTS_MAX)
        self._other_slots = asyncio.Semaphore(REQUESTS_MAX)
        self._idle: deque[HttpConnection] = deque()
        self._busy: dict[HttpConnection, Url] = {}
        self._is_closed = False

    async def send(
        self,
        method: str,
        target: str,
        headers: Headers,
        body: bytes,
        bytes_max: int,
        *,
        on_data: BodyObserver | None = None,
    ) -> ApiResponse:
        """Return the complete response, whatever its status. `on_data` sees its body arrive."""
        async with self._write_slots if method in {"POST", "PATCH"} else self._other_slots:
            connection = await self._follow(
                method, target, headers, body, bytes_max, on_data=on_data
            )
        content = connection.take()
        if self._busy.pop(connection) is self._server:
            connection.idle_since_s = asyncio.get_running_loop().time()
            self._idle.append(connection)
        else:
            connection.abort()
        if _encoding(connection):
            content = _decompress(content, _encoding(connection), bytes_max)
        return ApiResponse(
            status=connection.status,
            body=content,
            retry_after=connection.header(b"retry-after"),
            date=connection.header(b"date"),
        )

    async def open_stream(self, target: str, headers: Headers) -> HttpConnection:
        """Send a GET and return after the response headers. The caller calls `discard`."""
        connection = await self._follow("GET", target, headers, b"", None)
        if encoding := _encoding(connection):
            self.discard(connection)
            raise InvalidResponseError(f"the stream has the unrequested encoding {encoding}")
        return connection

    def discard(self, connection: HttpConnection) -> None:
        """Close a connection that is in use."""
        del self._busy[connection]
        connection.abort()

    def close(self) -> None:
        """Drop every connection; streams and requests in flight fail."""
        self._is_closed = True
        for connection in (*self._idle, *self._busy):
            connection.abort()
        self._idle.clear()

    async def _follow(
        self,
        method: str,
        target: str,
        headers: Headers,
        body: bytes,
        bytes_max: int | None,
        *,
        on_data: BodyObserver | None = None,
    ) -> HttpConnection:
        """Return the connection that has the final response."""
        url, target = self._server, self._server.target + target
        for _ in range(REDIRECTS_MAX + 1):
            message = self._encode(method, url, target, headers, body)
            connection = await self._exchange(
                url, message, bytes_max, on_data, is_read=method == "GET"
            )
            # The other codes would turn a write into a GET, whose 200 looks like a success.
            is_moved = connection.status in (_GET_REDIRECTS if method == "GET" else _REDIRECTS)
            if not is_moved or not (location := connection.header(b"location")):
                return connection
            self.discard(connection)
            try:
                url = parse_url(urljoin(f"{url.scheme}://{url.authority}{target}", location))
            except ValueError as error:
                raise InvalidResponseError("it redirects to an invalid URL") from error
            target = url.target or "/"
            if url.has_origin_of(self._server):
                url = self._server
            else:
                headers = {name: headers[name] for name in _PUBLIC_HEADERS if name in headers}
        raise InvalidResponseError(f"it redirects more than {REDIRECTS_MAX} times")

    def _encode(self, method: str, url: Url, target: str, headers: Headers, body: bytes) -> bytes:
        fields = [
            f"{name}: {value}"
            for name, values in headers.items()
            for value in ((values,) if isinstance(values, str) else values)
        ]
        if not "".join(fields).isprintable():
            raise ValueError("A request header contains control characters.")
        if body or method != "GET":
            fields.append(f"Content-Length: {len(body)}")
        head = self._dialer.request_head(method, url, quote(target, _URL_SYNTAX))
        return (head + "\r\n".join((*fields, "\r\n"))).encode() + body

    async def _exchange(
        self,
        url: Url,
        message: bytes,
        bytes_max: int | None,
        on_data: BodyObserver | None,
        *,
        is_read: bool,
    ) -> HttpConnection:
        reused = self._reusable() if url is self._server else None
        while True:
            connection = reused or await self._dial(url)
            self._busy[connection] = url
            try:
                await connection.request(message, bytes_max, on_data)
            except BaseException as error:
                self.discard(connection)
                # The server may have closed an idle connection just now. Only a read is repeated,
                # because a write may have taken effect.
                is_stale = reused and not connection.received_bytes and not self._is_closed
                if not (is_read and is_stale and isinstance(error, ConnectionError)):
                    raise
                reused = None
            else:
                return connection

    async def _dial(self, url: Url) -> HttpConnection:
        connection = await self._dialer.dial(url)
        if self._is_closed:
            connection.abort()
        return connection

    def _reusable(self) -> HttpConnection | None:
        """Close expired connections and return the most recently used one."""
        expired_s = asyncio.get_running_loop().time() - IDLE_S_MAX
        while self._idle and self._idle[0].idle_since_s < expired_s:
            self._idle.popleft().abort()
        while self._idle:
            connection = self._idle.pop()
            if connection.is_open:
                return connection
            connection.abort()
        return None


def start_of_body(connection: HttpConnection, size: int) -> bytes:
    """Return up to `size` bytes of a response that is still arriving. `send` reports its faults."""
    if not _encoding(connection):
        return connection.peek()[:size]
    try:
        return zlib.decompressobj(_GZIP).decompress(connection.peek(), size)
    except zlib.error:
        return bytes(size)


def _encoding(connection: HttpConnection) -> str:
    return connection.header(b"content-encoding").lower().removeprefix("identity")


def _decompress(data: bytes, encoding: str, bytes_max: int) -> bytes:
    if encoding != "gzip":
        raise InvalidResponseError(f"the response has the unrequested encoding {encoding}")
    members, room = [], bytes_max + 1
    while data:
        decoder = zlib.decompressobj(_GZIP)
        try:
            members.append(decoder.decompress(data, room))
        except zlib.error as error:
            raise InvalidResponseError(f"the response is not valid gzip ({error})") from error
        room -= len(members[-1])
        if not room:
            raise OversizedResponseError(bytes_max)
        if not decoder.eof:
            raise ConnectionError("the compressed response is truncated")
        data = decoder.unused_data
    return b"".join(members)
