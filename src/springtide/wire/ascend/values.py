"""Values that MindCluster stores in strings. Each reader raises `MalformedObjectError`."""

import re
import reprlib
from collections.abc import Iterable
from functools import lru_cache
from typing import Final

import msgspec

from springtide.base import quantity
from springtide.base.durations import MalformedDurationError, parse_duration_ns
from springtide.model.npu import CHIPS_MAX
from springtide.wire.errors import MalformedObjectError

INTEGER_MAX: Final = 999_999_999
_BYTES_MIN: Final = 10**6
"""A smaller quantity surely lacks its unit."""
_BANDWIDTH_MAX, _DISK_BYTES_MAX = 10**12, 10**15
_INTEGER: Final = re.compile(r"[0-9]{1,9}")
_CHIP: Final = re.compile(r"(?:[A-Za-z]\w*-)?([0-9]{1,2})")
_VNPU: Final = re.compile(r"\w+-[0-9]+c[\w.]*-[0-9]+-([0-9]{1,2})(?:_[0-9]+)?")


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


def parse_bandwidth(text: str, field: str) -> int:
    """Return a quantity of bytes per second."""
    return _parse_bytes(text, field, _BANDWIDTH_MAX, "bytes per second from 1M to 1T, such as 50M")


def parse_disk_size(text: str, field: str) -> int:
    """Return a quantity of bytes."""
    return _parse_bytes(text, field, _DISK_BYTES_MAX, "bytes from 1M to 1P, such as 2Ti")


def _parse_bytes(text: str, field: str, high: int, expected: str) -> int:
    try:
        count = quantity.parse(text).value()
    except quantity.MalformedQuantityError:
        count = 0
    if not _BYTES_MIN <= count <= high:
        raise invalid_value(text, field, expected)
    return count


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


@lru_cache(maxsize=4096)
def parse_chips(text: str, field: str) -> tuple[int, ...]:
    """Return the ids in a list such as `Ascend910-0,Ascend910-1`. A vNPU stands for its chip."""
    chips = set()
    for name in filter(None, map(str.strip, text.split(","))):
        match = _CHIP.fullmatch(name) or _VNPU.fullmatch(name)
        if match is None or int(match[1]) >= CHIPS_MAX:
            raise invalid_value(
                name, field, f"a name like Ascend910-0 with an id below {CHIPS_MAX}"
            )
        chips.add(int(match[1]))
    return tuple(sorted(chips))


def format_chips(resource: str, chips: Iterable[int]) -> str:
    """Return chips as the device plugin names them."""
    prefix = resource.rpartition("/")[2]
    return ",".join([f"{prefix}-{chip}" for chip in chips])


def invalid_value(text: str, field: str, expected: str) -> MalformedObjectError:
    """Return the error for a value that is not what a field takes."""
    return MalformedObjectError(field, f"{reprlib.repr(text)} is invalid; use {expected}.")
