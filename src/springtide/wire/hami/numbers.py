"""Parses integers and booleans like Go's `strconv`, with HAMi's error messages.

Integers are decimal digits with an optional sign, without whitespace or underscores.
"""

import re
from typing import Final

from springtide.base.annotations import TRUE_VALUES
from springtide.wire.hami.errors import MalformedAnnotationError

INT32_MAX: Final = 2**31 - 1
INT64_MAX: Final = 2**63 - 1

_DIGITS: Final = re.compile(r"[+-]?[0-9]+")
_BOOLEANS: Final = dict.fromkeys(TRUE_VALUES, True) | dict.fromkeys(
    ("0", "f", "F", "FALSE", "false", "False"), False
)


def parse_bool(text: str) -> bool | None:
    """Parse a boolean, or return None if it is invalid."""
    return _BOOLEANS.get(text)


def read_int32(text: str, field: str) -> int:
    """Parse an int32, or raise MalformedAnnotationError."""
    return _read(text, field, maximum=INT32_MAX, parser="ParseInt")


def read_int(text: str, field: str) -> int:
    """Parse an int64, or raise MalformedAnnotationError."""
    return _read(text, field, maximum=INT64_MAX, parser="Atoi")


def read_bool(text: str, field: str) -> bool:
    """Parse a boolean, or raise MalformedAnnotationError."""
    value = parse_bool(text)
    if value is None:
        raise MalformedAnnotationError(
            _error_message(text, field, parser="ParseBool", reason="invalid syntax")
        )
    return value


def quoted(text: str) -> str:
    """Double-quote a string, escaping quotes and backslashes."""
    return '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'


def _read(text: str, field: str, *, maximum: int, parser: str) -> int:
    if len(text) < _DIGITS_SAFE and text.isascii() and text.isdigit():
        return int(text)
    if not _DIGITS.fullmatch(text):
        raise MalformedAnnotationError(
            _error_message(text, field, parser=parser, reason="invalid syntax")
        )
    value = int(text) if len(text) <= _DIGITS_MAX else maximum + 1
    if not -maximum - 1 <= value <= maximum:
        raise MalformedAnnotationError(
            _error_message(text, field, parser=parser, reason="value out of range")
        )
    return value


# Numbers with fewer digits are always in range.
_DIGITS_SAFE: Final = 10
# Longer strings are treated as out of range, even if zero-padded.
_DIGITS_MAX: Final = 4000


def _error_message(text: str, field: str, *, parser: str, reason: str) -> str:
    return f"invalid {field} field: strconv.{parser}: parsing {quoted(text)}: {reason}"
