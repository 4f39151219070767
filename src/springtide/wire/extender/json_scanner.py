"""Incremental JSON scanning, so that large bodies do not block the event loop.

On `JsonScanError`, callers decode the whole body to get a precise error.
"""

import re
from collections.abc import Iterator
from typing import Final

import msgspec

from springtide.wire.errors import DocumentError
from springtide.wire.extender.go_json import DECODE_ERRORS
from springtide.wire.json_errors import end_of_first

Buffer = bytes | bytearray

_SPACE: Final = re.compile(rb"[ \t\r\n]*")
_RAW: Final = msgspec.json.Decoder(msgspec.Raw)
_KEY: Final = msgspec.json.Decoder(str)


class JsonScanError(DocumentError):
    """The input is malformed, truncated or has an unexpected structure."""


class JsonScanner:
    """A single-pass cursor over a JSON buffer."""

    def __init__(self, data: Buffer) -> None:
        self._data = data
        self._view = memoryview(data)
        self._at = 0

    @property
    def position(self) -> int:
        """Return the current byte offset."""
        return self._at

    def members(self) -> Iterator[str]:
        """Yield the next object's lower-case keys; the caller must consume each value."""
        self._take(b"{")
        if self._takes(b"}"):
            return
        while True:
            key = _decode_key(self.value())
            self._take(b":")
            yield key
            if self._takes(b"}"):
                return
            self._take(b",")

    def elements(self) -> Iterator[msgspec.Raw]:
        """Yield the elements of the next array."""
        self._take(b"[")
        if self._takes(b"]"):
            return
        while True:
            yield self.value()
            if self._takes(b"]"):
                return
            self._take(b",")

    def value(self) -> msgspec.Raw:
        """Consume the next value without copying it.

        The decoder's "trailing characters" error locates its end.
        """
        self._skip_space()
        rest = self._view[self._at :]
        try:
            _RAW.decode(rest)
        except DECODE_ERRORS as error:
            end = end_of_first(error)
            if end is None:
                raise JsonScanError(str(error)) from error
            self._at += end
            return msgspec.Raw(rest[:end])
        raise JsonScanError("unexpected end of input")

    def takes_null(self) -> bool:
        """Consume a null if one is next, and return whether it was."""
        return self._takes(b"null")

    def _takes(self, mark: bytes) -> bool:
        self._skip_space()
        end = self._at + len(mark)
        is_next = self._data[self._at : end] == mark
        if is_next:
            self._at = end
        return is_next

    def _take(self, mark: bytes) -> None:
        if not self._takes(mark):
            raise JsonScanError(f"{mark.decode()} is missing")

    def _skip_space(self) -> None:
        found = _SPACE.match(self._data, self._at)
        assert found is not None
        self._at = found.end()


def _decode_key(key: msgspec.Raw) -> str:
    try:
        return _KEY.decode(key).lower()
    except DECODE_ERRORS as error:
        raise JsonScanError("a key is not a string") from error
