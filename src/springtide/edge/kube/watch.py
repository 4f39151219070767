"""One watch request, parsed into events with undecoded objects.

A connection counts as dead when it is silent for longer than the watch's timeout.
"""

from collections.abc import AsyncGenerator, Iterator
from typing import Final

import msgspec

from springtide.edge.cluster.errors import (
    ClusterError,
    ConnectionLostError,
    MalformedApiResponseError,
    WatchStalledError,
)
from springtide.edge.kube.status_errors import ApiStatus, list_error, watch_error
from springtide.edge.kube.transport import ApiResponse, ApiStream, ApiTransport, Query
from springtide.edge.timeouts import SharedTimeout

LINE_BYTES_MAX: Final = 32 << 20
ERROR_BYTES_MAX: Final = 1 << 20
_OK: Final = 200
_ERROR: Final = "ERROR"


class WatchEvent(msgspec.Struct, frozen=True):
    type: str
    object: msgspec.Raw


_EVENT: Final = msgspec.json.Decoder(WatchEvent)
_STATUS: Final = msgspec.json.Decoder(ApiStatus)


async def watch_events(
    transport: ApiTransport, path: str, query: Query, *, silence_s_max: float
) -> AsyncGenerator[list[WatchEvent]]:
    """Yield batches of events, starting with an empty one when the watch opens.

    Returns when the server closes the watch. Raises `ClusterError`; `GoneError` requires a relist.
    """
    async with transport.stream(path, query) as stream:
        if stream.status != _OK:
            raise await _read_error(stream, path, silence_s_max)
        yield []
        lines = LineSplitter(path)
        while chunk := await _chunk(stream, path, silence_s_max):
            events = [_decode_event(line, path) for line in lines.feed(chunk)]
            if events:
                yield events
        if lines.has_partial_line:
            raise ConnectionLostError(
                f"The watch of {path} ended in the middle of an object. No events are lost."
            )


class LineSplitter:
    """Splits a byte stream into lines of bounded length."""

    def __init__(self, path: str) -> None:
        self._path = path
        self._parts: list[bytes] = []
        self._size = 0

    @property
    def has_partial_line(self) -> bool:
        """Return whether an incomplete line is buffered."""
        return bool(self._parts)

    def feed(self, chunk: bytes) -> Iterator[bytes]:
        """Yield the non-empty lines that this chunk completes."""
        *complete_lines, rest = chunk.split(b"\n")
        for line in complete_lines:
            whole = b"".join((*self._parts, line)) if self._parts else line
            self._parts, self._size = [], 0
            if whole:
                yield whole
        if rest:
            self._parts.append(rest)
            self._size += len(rest)
            if self._size > LINE_BYTES_MAX:
                raise MalformedApiResponseError(
                    f"The watch of {self._path} sent more than {LINE_BYTES_MAX >> 20} MiB for "
                    "one object. Check that the kubeconfig points to an API server."
                )


async def _chunk(stream: ApiStream, path: str, silence_s_max: float) -> bytes:
    try:
        with SharedTimeout(silence_s_max):
            return await stream.chunk()
    except TimeoutError as error:
        raise WatchStalledError(
            f"The watch of {path} was silent for {silence_s_max:g} s and timed out. Check the "
            "network path to the API server."
        ) from error


async def _read_error(stream: ApiStream, path: str, silence_s_max: float) -> ClusterError:
    body = b""
    while len(body) < ERROR_BYTES_MAX and (part := await _chunk(stream, path, silence_s_max)):
        body += part
    response = ApiResponse(status=stream.status, body=body, retry_after=stream.retry_after)
    return list_error(response, path)


def _decode_event(line: bytes, path: str) -> WatchEvent:
    try:
        event = _EVENT.decode(line)
        if event.type == _ERROR:
            raise watch_error(_STATUS.decode(event.object), path)
    except msgspec.DecodeError as error:
        raise MalformedApiResponseError(
            f"The watch of {path} sent an invalid event ({error}). Check that the kubeconfig "
            "points to an API server."
        ) from error
    return event
