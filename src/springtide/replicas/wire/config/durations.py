"""Parses duration fields to milliseconds."""

from typing import Final

from springtide.base.durations import SECOND_NS, MalformedDurationError, parse_duration_ns
from springtide.wire.origin import Origin
from springtide.wire.validation import FieldPath

_MS_NS: Final = SECOND_NS // 1000
_SECOND_MS: Final = 1000


def parse_ms(text: str, origin: Origin, path: FieldPath, *, min_ms: int = 0) -> int:
    """Parse a duration of at least `min_ms`, or raise `InvalidDocumentError`."""
    try:
        duration_ms = parse_duration_ns(text) // _MS_NS
    except MalformedDurationError as error:
        reason = f'"{text}" is not a duration; use a value like 30s, 5m or 1h.'
        raise origin.error(path, reason) from error
    if duration_ms < min_ms:
        reason = f'"{text}" is too short; use at least {min_ms / _SECOND_MS:g}s.'
        raise origin.error(path, reason)
    return duration_ms


def parse_whole_seconds_ms(text: str, origin: Origin, path: FieldPath, *, min_ms: int = 0) -> int:
    """Like `parse_ms`, but reject fractions of a second."""
    duration_ms = parse_ms(text, origin, path, min_ms=min_ms)
    if duration_ms % _SECOND_MS:
        raise origin.error(path, f'"{text}" has a fraction of a second; use whole seconds.')
    return duration_ms
