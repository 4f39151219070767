"""Input sources, and detection of their encoding and format."""

import codecs
import io
import re
from collections.abc import Iterator
from itertools import chain
from typing import TYPE_CHECKING, Final

import msgspec

if TYPE_CHECKING:
    from _typeshed import WriteableBuffer

_UTF16: Final = (codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)
_JSON: Final = re.compile(rb"[ \t\r\n]*[{\[]")
_LIST_START: Final = re.compile(
    rb'\{\n( +)"apiVersion": "v1",\n\1"items": \[(?=\n\1\1\{\n\1\1\1"apiVersion": )'
)
_SEPARATOR: Final = re.compile(
    rb"(?:#.*+\s*+)*(?:---(?:[ \t]+#.*|[ \t\r]*)(?:\n|$)\s*|(?=apiVersion: )|\Z)"
)
"""What may follow JSON: comments, and then `---`, a YAML manifest or nothing."""


class InputSource(msgspec.Struct, frozen=True, gc=False):
    """One file, or standard input, in memory.

    `is_discovered` marks a file that was found in a directory, so it may be unrelated to Kubernetes.
    `unread_reason` is set for a directory entry that was not read although it may hold objects.
    With `rest`, which can be read once, `data` is only the start of a long file.
    """

    name: str
    data: bytes
    is_discovered: bool = False
    unread_reason: str = ""
    rest: Iterator[bytes] | None = None


class ChunkStream(io.RawIOBase):
    """Chunks of bytes as a file that can be read once."""

    def __init__(self, chunks: Iterator[bytes]) -> None:
        self._chunks = filter(None, chunks)
        self._current = io.BytesIO()

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: WriteableBuffer, /) -> int:
        if count := self._current.readinto(buffer):
            return count
        self._current = io.BytesIO(next(self._chunks, b""))
        return self._current.readinto(buffer)


def open_text(source: InputSource) -> io.TextIOWrapper:
    """Decode a source and its rest as `to_utf8` does. All line ends become a line feed."""
    stream = io.BufferedReader(ChunkStream(chain([source.data], source.rest or ())))
    encoding = "utf-16" if source.data.startswith(_UTF16) else "utf-8-sig"
    return io.TextIOWrapper(stream, encoding, errors="replace")


def to_utf8(data: bytes) -> bytes:
    """Convert to UTF-8 without a BOM; some shells redirect output as UTF-16."""
    if data.startswith(_UTF16):
        return data.decode("utf-16", errors="replace").encode()
    return data.removeprefix(codecs.BOM_UTF8)


def is_json(data: bytes, at: int = 0) -> bool:
    """Return whether the first non-whitespace character opens an object or array."""
    return _JSON.match(data, at) is not None


def list_layout(data: bytes) -> tuple[bytes, bytes] | None:
    """Return the text before the items of a List that kubectl printed, and what ends an item."""
    start = _LIST_START.match(data)
    if start is None or b'\n%b"kind": ' % (start[1] * 3) not in data:
        return None
    return start[0], b"\n%b}," % (start[1] * 2)


def next_document(data: bytes, at: int) -> int | None:
    """Return the start of the document that follows this offset, or None."""
    if is_json(data, at):
        return at
    separator = _SEPARATOR.match(data, at)
    return separator.end() if separator is not None else None
