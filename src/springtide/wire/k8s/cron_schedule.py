"""Cron schedules in the dialect of robfig/cron, which Kubernetes and Karpenter use."""

import re
from datetime import UTC, datetime
from typing import Final

_MONTHS: Final = "jan feb mar apr may jun jul aug sep oct nov dec"
# Each field of a schedule with its lowest and highest value, and the names of its values.
_FIELDS: Final = (
    ("minute", 0, 59, ""),
    ("hour", 0, 23, ""),
    ("day", 1, 31, ""),
    ("month", 1, 12, _MONTHS),
    ("weekday", 0, 6, "sun mon tue wed thu fri sat"),
)
_RANGE: Final = re.compile(r"(?:[*?]|(\w{1,9})(?:-(\w{1,9}))?)(?:/0*[1-9][0-9]{0,17})?", re.ASCII)
_DESCRIPTORS: Final = {
    "@yearly": "0 0 1 1 *",
    "@annually": "0 0 1 1 *",
    "@monthly": "0 0 1 * *",
    "@weekly": "0 0 * * 0",
    "@daily": "0 0 * * *",
    "@midnight": "0 0 * * *",
    "@hourly": "0 * * * *",
}


def schedule_error(schedule: str) -> str:
    """Return why a text is no schedule of fixed times, or ''."""
    if len(parts := _fields(schedule)) != len(_FIELDS):
        return "this needs five fields: minute, hour, day, month and weekday"
    for part, (field, low, high, names) in zip(parts, _FIELDS, strict=True):
        numbers = {name: number for number, name in enumerate(names.split(), low)}
        for entry in filter(None, part.lower().split(",")):
            match = _RANGE.fullmatch(entry)
            words = filter(None, match.groups()) if match else ("invalid",)
            ends = [low, *(int(w) if w.isdecimal() else numbers.get(w, -1) for w in words), high]
            if ends != sorted(ends):
                return f"{part!r} is no {field}; use {low} to {high}"
    return ""


def last_start_s(schedule: str, now_s: float) -> float | None:
    """Return the latest time of a valid schedule up to now, in UTC, or None if it has none."""
    from cronsim import CronSim, CronSimError  # noqa: PLC0415 - few clusters have a schedule

    fields = zip(_fields(schedule), _FIELDS, strict=True)
    expression = " ".join(_for_cronsim(part, low, high) for part, (_, low, high, _) in fields)
    try:
        starts = CronSim(expression, datetime.fromtimestamp(int(now_s) + 1, UTC), reverse=True)
    except CronSimError:  # Such as the 30th of February.
        return None
    return next((start.timestamp() for start in starts), None)


def _fields(schedule: str) -> list[str]:
    return _DESCRIPTORS.get(schedule, schedule).split()


def _for_cronsim(part: str, low: int, high: int) -> str:
    """Spell out the ranges that Debian's cron, which cronsim follows, reads differently.

    Day and weekday are alternatives unless one is a star. For robfig/cron, `*/2` is no star, but a
    list with a star is. Its week ends with 6, so `1/2` has no Sunday.
    """
    entries = []
    for entry in filter(None, part.replace("?", "*").split(",")):
        span, _, step = entry.partition("/")
        if span == "*" and int(step or 1) == 1:
            return "*"
        if span == "*":
            span = f"{low}-{high}"
        elif step and "-" not in span:
            span = f"{span}-{high}"
        entries.append(f"{span}/{step or 1}" if "-" in span else span)
    return ",".join(entries) or ","
