"""Tells objects from other text by the first bytes of a stream."""

import re
import zlib
from contextlib import suppress
from typing import Final

import msgspec

from springtide.wire.json_errors import DECODE_ERRORS
from springtide.wire.source import to_utf8
from springtide.wire.stream import has_object_field, starts_with_kubectl_message

_TEXT_BYTES: Final = 1 << 16
_PREAMBLE: Final = rb"(?:\s|#.*|//.*|%(?:YAML|TAG) .*|---|[&!]\S+)*"
"""What may precede the first value: comments, and YAML's directives, separators, anchors and tags."""
_JSON_START: Final = rb"""[\[\s]*(?:\{\s*(?:["'#]|\w+:|\w*\Z)|\Z)"""
_YAML_START: Final = rb"""(?:-\s+)?["']?[\w./-]+["']? *:\s"""


def may_hold_objects(head: bytes, *, is_whole: bool) -> bool:
    """Return whether a stream may be input. Unless the head `is_whole`, more may follow it.

    A script that merely contains a manifest is none.
    """
    text = _first_value(head)
    if starts_with_kubectl_message(text):
        return True
    line, newline, _ = text.partition(b"\n")
    is_structured = bool(re.match(_JSON_START, text) or re.match(_YAML_START, text))
    if is_structured and has_object_field(text):
        return True
    if is_whole:
        return False
    # A manifest that is written slowly must not be passed over, so only a finished record or
    # line shows that this is other text.
    return not (_is_json(line) if is_structured else newline)


def looks_like_manifest(head: bytes) -> bool:
    """Return whether a stream starts as JSON or YAML does, and has an `apiVersion`."""
    text = _first_value(head)
    if re.match(_JSON_START, text):
        return re.search(rb'\bapiVersion"?\s*:', text) is not None
    if re.match(_YAML_START, text):
        return re.search(rb"(?m)^[- ]*apiVersion:", text) is not None
    return False


def _first_value(head: bytes) -> bytes:
    """Return the text from its first value on, decompressed and as UTF-8."""
    with suppress(zlib.error):
        head = zlib.decompressobj(wbits=zlib.MAX_WBITS | 16).decompress(head, _TEXT_BYTES)
    return re.sub(_PREAMBLE, b"", to_utf8(head), count=1)


def _is_json(line: bytes) -> bool:
    try:
        msgspec.json.decode(line)
    except DECODE_ERRORS:
        return False
    return True
