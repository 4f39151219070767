"""Input sources, and detection of their encoding and format."""

import codecs
import re
from typing import Final

import msgspec

_UTF16: Final = (codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)
_JSON: Final = re.compile(rb"[ \t\r\n]*[{\[]")
_SEPARATOR: Final = re.compile(rb"---[ \t\r]*(?:\n|$)\s*")


class InputSource(msgspec.Struct, frozen=True, gc=False):
    """One file, or standard input, in memory.

    `is_discovered` marks a file that was found in a directory, so it may be unrelated to Kubernetes.
    `unread_reason` is set for a directory entry that was not read although it may hold objects.
    """

    name: str
    data: bytes
    is_discovered: bool = False
    unread_reason: str = ""


def to_utf8(data: bytes) -> bytes:
    """Convert to UTF-8 without a BOM; some shells redirect output as UTF-16."""
    if data.startswith(_UTF16):
        return data.decode("utf-16", errors="replace").encode()
    return data.removeprefix(codecs.BOM_UTF8)


def is_json(data: bytes, at: int = 0) -> bool:
    """Return whether the first non-whitespace character opens an object or array."""
    return _JSON.match(data, at) is not None


def next_document(data: bytes, at: int) -> int | None:
    """Return the start of the document that follows this offset, or None."""
    if is_json(data, at):
        return at
    separator = _SEPARATOR.match(data, at)
    return separator.end() if separator is not None else None
