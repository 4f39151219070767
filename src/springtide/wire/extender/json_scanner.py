"""Incremental JSON scanning, so that large bodies do not block the event loop.

On `JsonScanError`, callers decode the whole body to get a precise error.
"""

import re
from collections.abc import Iterator
from typing import Final

import msgspec

from springtide.wire.errors import DocumentError
from springtide.wire.json_errors import DECODE_ERRORS, end_of_first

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
        self._position = 0

    @property
    def position(self) -> int:
        """Return the current byte offset."""
        return self._position

    def members(self) -> Iterator[str]:
        """Yield the next object's lower-case keys; the caller must consume each value."""
        self._expect(b"{")
        if self._accept(b"}"):
            return
        while True:
            key = _decode_key(self.value())
            self._expect(b":")
            yield key
            if self._accept(b"}"):
                return
            self._expect(b",")

    def elements(self) -> Iterator[msgspec.Raw]:
        """Yield the elements of the next array."""
        self._expect(b"[")
        if self._accept(b"]"):
            return
        while True:
            yield self.value()
            if self._accept(b"]"):
                return
            self._expect(b",")

    def value(self) -> msgspec.Raw:
        """Consume the next value without copying it.

        The decoder's "trailing characters" error locates its end.
        """
        self._skip_space()
        rest = self._view[self._position :]
        try:
            _RAW.decode(rest)
        except DECODE_ERRORS as error:
            end = end_of_first(error)
            if end is None:
                raise JsonScanError(str(error)) from error
            self._position += end
            return msgspec.Raw(rest[:end])
        raise JsonScanError("unexpected end of input")

    def accept_null(self) -> bool:
        """Consume a null if one is next, and return whether it was."""
        return self._accept(b"null")

    def _accept(self, token: bytes) -> bool:
        self._skip_space()
        end = self._position + len(token)
        is_next = self._data[self._position : end] == token
        if is_next:
            self._position = end
        return is_next

    def _expect(self, token: bytes) -> None:
        if not self._accept(token):
            raise JsonScanError(f"{token.decode()} is missing")

    def _skip_space(self) -> None:
        match = _SPACE.match(self._data, self._position)
        assert match is not None
        self._position = match.end()


def _decode_key(key: msgspec.Raw) -> str:
    try:
        return _KEY.decode(key).lower()
    except DECODE_ERRORS as error:
        raise JsonScanError("a key is not a string") from error
