"""Timestamps in the format of the Kubernetes API."""

from datetime import UTC, datetime
from functools import lru_cache

_FIRST_S, _LAST_S = -62_135_596_800, 253_402_300_799


def format_timestamp(unix_s: float) -> str:
    """Return the time in RFC 3339 format, in UTC and whole seconds."""
    return _format_second(int(unix_s))


@lru_cache(maxsize=8)
def _format_second(unix_s: int) -> str:
    # A time that is computed from stored data may have no year of four digits.
    unix_s = min(max(unix_s, _FIRST_S), _LAST_S)
    return datetime.fromtimestamp(unix_s, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def parse_timestamp(text: str | None) -> float:
    """Return the Unix time of an RFC 3339 timestamp, or 0 if it is absent or invalid."""
    try:
        parsed = datetime.fromisoformat(text or "")
    except ValueError:
        return 0.0
    return parsed.timestamp() if parsed.tzinfo else 0.0


def short_age(created: str, now_s: float) -> str:
    """Return the age in its largest unit, such as `3h`, or '-' if it is unknown."""
    if not (created_s := parse_timestamp(created)):
        return "-"
    seconds = max(int(now_s - created_s), 0)
    for unit, size in (("d", 86_400), ("h", 3_600), ("m", 60)):
        if seconds >= size:
            return f"{seconds // size}{unit}"
    return f"{seconds}s"
