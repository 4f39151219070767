"""JSON decoding with the semantics of Go's decoder.

Keys are case-insensitive, the last duplicate wins, and null means absent. Unknown keys and data
after the first value are ignored.
"""

from collections.abc import Callable, Mapping
from typing import Final

import msgspec

from springtide.wire.errors import DocumentError
from springtide.wire.extender.json_scanner import JsonScanError, JsonScanner
from springtide.wire.json_errors import DECODE_ERRORS, end_of_first

ErrorFactory = Callable[[str], DocumentError]
"""Builds the exception to raise from a message."""

_MEMBERS: Final = msgspec.json.Decoder(dict[str, msgspec.Raw])
_NULL: Final = b"null"


def decode_object(
    data: bytes | bytearray | msgspec.Raw, subject: str, *, make_error: ErrorFactory
) -> dict[str, msgspec.Raw]:
    """Return the non-null members of an object by lower-case key."""
    if bytes(memoryview(data)[:8]).strip() == _NULL:
        return {}
    try:
        spelled = _MEMBERS.decode(data)
        members = {key.lower(): raw for key, raw in spelled.items()}
        if len(members) < len(spelled):
            # A dict keeps a repeated key at its first position, so it cannot tell which spelling
            # comes last.
            scanner = JsonScanner(bytes(data))
            members = {key: scanner.value() for key in scanner.members()}
    except (JsonScanError, *DECODE_ERRORS) as error:
        raise make_error(f"{subject} is not a JSON object") from error
    return {key: raw for key, raw in members.items() if not is_null(raw)}


def is_null(raw: msgspec.Raw) -> bool:
    """Return whether a value is null, without copying a large one."""
    view = memoryview(raw)
    return len(view) == len(_NULL) and bytes(view) == _NULL


def first_value(
    data: bytes | bytearray, subject: str, *, make_error: ErrorFactory
) -> bytes | bytearray:
    """Return the first JSON value, without trailing data."""
    if not data.strip():
        raise make_error(f"{subject} is empty")
    try:
        msgspec.json.decode(data, type=msgspec.Raw)
    except DECODE_ERRORS as error:
        end = end_of_first(error)
        if end is None:
            raise make_error(f"{subject} is not JSON: {error}") from error
        return data[:end]
    return data


def decode_member[T](
    members: Mapping[str, msgspec.Raw], key: str, schema: type[T], *, make_error: ErrorFactory
) -> T | None:
    """Decode a member, or return None if it is absent or null."""
    raw = members.get(key.lower())
    if raw is None:
        return None
    try:
        return msgspec.json.decode(raw, type=schema)
    except DECODE_ERRORS as error:
        raise make_error(f"{key} cannot be read: {error}") from error
