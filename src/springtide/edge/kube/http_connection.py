"""One HTTP/1.1 connection, with responses parsed by httptools."""

import asyncio
from collections.abc import Callable
from typing import Final, cast

import httptools

HEAD_BYTES_MAX: Final = 1 << 20
STREAM_BUFFER_BYTES_MAX: Final = 1 << 20
"""With more unread data, a stream stops reading, so that TCP slows down the server."""
_FINAL_STATUS_MIN: Final = 200
_FRAMING_HEADERS: Final = (b"content-length", b"transfer-encoding")
"""Without these, the body ends when the server closes the connection."""

type BodyObserver = Callable[[HttpConnection], None]


class InvalidResponseError(ConnectionError):
    """The response is not valid HTTP."""


class OversizedResponseError(InvalidResponseError):
    """The response exceeds the limit that was set for it."""

    def __init__(self, bytes_max: int) -> None:
        super().__init__(f"the response is larger than {bytes_max >> 20} MiB")


class _LostTransport(asyncio.Transport):
    def abort(self) -> None:
        pass


class HttpConnection(asyncio.Protocol):
    """Carries one request at a time. The `on_` methods are the parser's callbacks.

    `status` and `headers` belong to the latest response. Header names are in lower case.
    """

    transport: asyncio.Transport

    def __init__(self) -> None:
        self.status = 0
        self.headers: dict[bytes, bytes] = {}
        self.received_bytes = 0
        self.idle_since_s = 0.0
        self.error: ConnectionError | None = None
        self._parser = httptools.HttpResponseParser(self)
        # Go accepts these from gateways, so their users never notice them with kubectl.
        self._parser.set_dangerous_leniencies(
            lenient_headers=True,
            lenient_chunked_length=True,
            lenient_optional_cr_before_lf=True,
            lenient_spaces_after_chunk_size=True,
        )
        self._parts: list[bytes] = []
        self._bytes_max: int | None = None
        self._on_data: BodyObserver | None = None
        self._is_complete = True
        self._waiter: asyncio.Future[None] | None = None

    @property
    def is_open(self) -> bool:
        return self.error is None and not self.transport.is_closing()

    async def request(
        self, message: bytes, bytes_max: int | None, on_data: BodyObserver | None = None
    ) -> None:
        """Send a request and wait for the response. Raises `ConnectionError`.

        Without `bytes_max`, the response is a stream: this returns after its headers.
        `on_data` is called whenever a part of the body arrives.
        """
        self._on_data = on_data
        self.status, self.headers, self.received_bytes = 0, {}, 0
        self._parts, self._bytes_max, self._is_complete = [], bytes_max, False
        if self.is_open:
            self.transport.write(message)
        while not (self._is_complete or (bytes_max is None and self.status)):
            await self._progress()

    def peek(self) -> bytes:
        """Return the part of the body that has arrived."""
        return b"".join(self._parts)

    def take(self) -> bytes:
        """Remove and return the part of the body that has arrived."""
        parts, self._parts = self._parts, []
        return b"".join(parts)

    async def read(self, pause_s: float = 0.0) -> bytes:
        """Return a stream's next data, empty at its end. Raises `ConnectionError`.

        What arrives during `pause_s` is left unparsed until then.
        """
        if pause_s and self.is_open:
            self.transport.pause_reading()
            await asyncio.sleep(pause_s)
        self.received_bytes = 0
        if self.is_open:
            self.transport.resume_reading()
        while not (self._parts or self._is_complete):
            await self._progress()
        return self.take()

    def header(self, name: bytes) -> str:
        """Return a response header, or an empty string."""
        return self.headers.get(name, b"").decode("latin-1").strip()

    def abort(self, error: ConnectionError | None = None) -> None:
        """Close without waiting for the TLS shutdown. An incomplete response fails."""
        if self.error is None:
            self.error = error or ConnectionError("the client closed it")
        self.transport.abort()
        self._wake()

    def _progress(self) -> asyncio.Future[None]:
        if self.error is not None:
            raise self.error
        self._waiter = asyncio.get_running_loop().create_future()
        return self._waiter

    def _wake(self) -> None:
        if self._waiter is not None and not self._waiter.done():
            self._waiter.set_result(None)

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast("asyncio.Transport", transport)

    def data_received(self, data: bytes) -> None:
        if self.error is not None:
            return
        self.received_bytes += len(data)
        if self._bytes_max is not None and self.received_bytes > self._bytes_max:
            self.abort(OversizedResponseError(self._bytes_max))
            return
        try:
            self._parser.feed_data(data)
        except (httptools.HttpParserError, httptools.HttpParserUpgrade) as error:
            self.abort(InvalidResponseError(f"the response is not valid HTTP ({error})"))
            return
        if not self.status:
            if self.received_bytes > HEAD_BYTES_MAX:
                self.abort(InvalidResponseError("the response headers are too large"))
        elif self._bytes_max is None:
            if self.received_bytes > STREAM_BUFFER_BYTES_MAX and self.is_open:
                self.transport.pause_reading()
            self._wake()

    def eof_received(self) -> None:
        self._end(None)

    def connection_lost(self, exc: Exception | None) -> None:
        self._end(exc)
        # The parser refers back to this object, so only a rare full collection frees it. Its
        # transport holds 256 KiB for TLS, and a server opens about one connection a second.
        self.transport = _LostTransport()

    def _end(self, exc: Exception | None) -> None:
        if self.error is not None:
            return
        if exc is None and self.status and self.headers.keys().isdisjoint(_FRAMING_HEADERS):
            self._is_complete = True
        self.error = ConnectionError(str(exc or "") or "the server closed it")
        self._wake()

    def on_message_begin(self) -> None:
        if self._is_complete:
            # Stops the parser: this must not be taken for the response to any request.
            raise InvalidResponseError("unsolicited response")

    def on_header(self, name: bytes, value: bytes) -> None:
        if not self.status:
            self.headers[name.lower()] = value

    def on_headers_complete(self) -> None:
        status = self._parser.get_status_code()
        if status >= _FINAL_STATUS_MIN:
            self.status = status
        else:
            self.headers = {}

    def on_body(self, part: bytes) -> None:
        self._parts.append(part)
        if self._on_data is not None:
            self._on_data(self)

    def on_message_complete(self) -> None:
        if self.status:
            self._is_complete = True
            self._wake()
            if self._bytes_max is not None and not self._parser.should_keep_alive():
                self.abort()
