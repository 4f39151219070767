"""Parses and formats Go durations (`10m0s`, `500ms`, `-1.5s`) as exact nanoseconds."""

import re
from typing import Final

SECOND_NS: Final = 1_000_000_000

_UNITS_NS: Final = {
    "ns": 1, "us": 1_000, "µs": 1_000, "μs": 1_000, "ms": 1_000_000, "s": SECOND_NS,
    "m": 60 * SECOND_NS, "h": 3600 * SECOND_NS,
}  # fmt: skip
_COMPONENT: Final = re.compile(r"(?P<number>[0-9]+(?:\.[0-9]*)?|\.[0-9]+)(?P<unit>[^0-9.]*)")
_LIMIT_NS: Final = 2**63


class MalformedDurationError(ValueError):
    """A string is not a valid duration; the message matches Go's."""


def parse_duration_ns(text: str) -> int:
    """Parse a duration, or raise MalformedDurationError."""
    sign, rest = (-1, text[1:]) if text.startswith("-") else (1, text.removeprefix("+"))
    if rest == "0":
        return 0
    total, position = 0, 0
    while position < len(rest):
        component = _COMPONENT.match(rest, position)
        if component is None:
            raise _invalid(text)
        total += _nanoseconds(component["number"], _unit_ns(component["unit"], text))
        position = component.end()
    if not rest or total >= _LIMIT_NS:
        raise _invalid(text)
    return sign * total


def format_duration(nanoseconds: int) -> str:
    """Format a duration as Go does: `1m30s`, `500ms`, `0s`."""
    if not nanoseconds:
        return "0s"
    sign, rest = ("-", -nanoseconds) if nanoseconds < 0 else ("", nanoseconds)
    if rest < SECOND_NS:
        unit = next(unit for unit in ("ms", "µs", "ns") if rest >= _UNITS_NS[unit])
        return f"{sign}{_decimal(rest, _UNITS_NS[unit])}{unit}"
    minutes, remainder_ns = divmod(rest, _UNITS_NS["m"])
    hours, minutes = divmod(minutes, 60)
    text = f"{_decimal(remainder_ns, SECOND_NS)}s"
    if hours:
        return f"{sign}{hours}h{minutes}m{text}"
    return f"{sign}{minutes}m{text}" if minutes else f"{sign}{text}"


def _nanoseconds(number: str, unit_ns: int) -> int:
    whole, _, rest = number.partition(".")
    scale: int = 10 ** len(rest)
    return int(whole or "0") * unit_ns + int(rest or "0") * unit_ns // scale


def _unit_ns(unit: str, text: str) -> int:
    if not unit:
        raise MalformedDurationError(f'time: missing unit in duration "{text}"')
    if unit not in _UNITS_NS:
        raise MalformedDurationError(f'time: unknown unit "{unit}" in duration "{text}"')
    return _UNITS_NS[unit]


def _invalid(text: str) -> MalformedDurationError:
    return MalformedDurationError(f'time: invalid duration "{text}"')


def _decimal(value: int, unit: int) -> str:
    """Format `value / unit` exactly; `unit` is a power of ten."""
    whole, rest = divmod(value, unit)
    digits = str(rest).rjust(len(str(unit)) - 1, "0").rstrip("0") if rest else ""
    return f"{whole}.{digits}" if digits else str(whole)
