"""Parses duration fields to milliseconds."""

from typing import Final

from springtide.base.durations import SECOND_NS, MalformedDurationError, parse_duration_ns
from springtide.wire.origin import Origin
from springtide.wire.validation import FieldPath

_MS_NS: Final = SECOND_NS // 1000
_SECOND_MS: Final = 1000


def parse_ms(text: str, origin: Origin, path: FieldPath, *, least_ms: int = 0) -> int:
    """Parse a duration of at least `least_ms`, or raise `InvalidDocumentError`."""
    try:
        found = parse_duration_ns(text) // _MS_NS
    except MalformedDurationError as error:
        reason = f'"{text}" is not a duration; use a value like 30s, 5m or 1h.'
        raise origin.fault(path, reason) from error
    if found < least_ms:
        reason = f'"{text}" is too short; use at least {least_ms / _SECOND_MS:g}s.'
        raise origin.fault(path, reason)
    return found


def parse_whole_seconds_ms(text: str, origin: Origin, path: FieldPath, *, least_ms: int = 0) -> int:
    """Like `parse_ms`, but reject fractions of a second."""
    found = parse_ms(text, origin, path, least_ms=least_ms)
    if found % _SECOND_MS:
        raise origin.fault(path, f'"{text}" has a fraction of a second; use whole seconds.')
    return found
