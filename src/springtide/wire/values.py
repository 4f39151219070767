"""Parses values in labels, annotations and ConfigMaps. Each parser raises `MalformedObjectError`."""

import re
import reprlib
from collections.abc import Iterable
from typing import Final

import msgspec

from springtide.base.durations import MalformedDurationError, parse_duration_ns
from springtide.wire.errors import MalformedObjectError

INTEGER_MAX: Final = 999_999_999
_INTEGER: Final = re.compile(r"[0-9]{1,9}")


def is_integer(text: str) -> bool:
    """Return whether a text is a non-negative decimal integer of at most nine digits."""
    return _INTEGER.fullmatch(text) is not None


def parse_integer(text: str, field: str, low: int = 0, high: int = INTEGER_MAX) -> int:
    """Return an integer within bounds."""
    if not is_integer(text) or not low <= int(text) <= high:
        raise invalid_value(text, field, f"an integer from {low} to {high}")
    return int(text)


def parse_seconds(text: str, field: str) -> float:
    """Return a duration that is not negative."""
    try:
        nanoseconds = parse_duration_ns(text)
    except MalformedDurationError:
        nanoseconds = -1
    if nanoseconds < 0:
        raise invalid_value(text, field, "a duration such as 30s or 24h")
    return nanoseconds / 1e9


def parse_choice[StrT: str](text: str, field: str, choices: Iterable[StrT]) -> StrT:
    """Return the choice that equals a text."""
    for choice in choices:
        if choice == text:
            return choice
    raise invalid_value(text, field, f"one of {', '.join(choices)}")


def parse_json[T](text: str | bytes, field: str, kind: type[T]) -> T:
    """Return embedded JSON as a record."""
    try:
        return msgspec.json.decode(text, type=kind)
    except (msgspec.DecodeError, RecursionError, UnicodeError) as error:
        raise MalformedObjectError(field, f"{error}; correct the JSON.") from error


def invalid_value(text: str, field: str, expected: str) -> MalformedObjectError:
    """Return the error for a value that is not what a field takes."""
    return MalformedObjectError(field, f"{reprlib.repr(text)} is invalid; use {expected}.")
