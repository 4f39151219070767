"""Stabilization windows, as in the Kubernetes HPA.

Scale-up uses the lowest recommendation within its window and scale-down the highest, so brief
spikes and dips have no effect. Times are monotonic milliseconds.
"""

from typing import Final

import msgspec

RECORDS_MAX: Final = 4096
"""Enough for more than an hour at one evaluation per second."""


class Recommendation(msgspec.Struct, frozen=True, gc=False):
    """One that `is_partial` is a lower bound, because a part of the load was unknown."""

    at_ms: int
    replicas: int
    is_partial: bool = False


class StabilizationWindows(msgspec.Struct, frozen=True, kw_only=True):
    """The window lengths and the recent recommendations."""

    up_ms: int = 0
    down_ms: int = 0
    recommendations: tuple[Recommendation, ...] = ()


class StabilizationResult(msgspec.Struct, frozen=True, kw_only=True):
    replicas: int
    windows: StabilizationWindows


def reset_windows(
    windows: StabilizationWindows, *, now_ms: int, expect: int
) -> StabilizationWindows:
    """Seed the windows with `expect`, which blocks changes for one full window."""
    return msgspec.structs.replace(windows, recommendations=(Recommendation(now_ms, expect),))


def reset_if_idle(
    windows: StabilizationWindows, *, now_ms: int, expect: int, idle_ms_max: int = 0
) -> StabilizationWindows:
    """Reset the windows after a gap longer than both of them and `idle_ms_max`."""
    last = windows.recommendations[-1].at_ms if windows.recommendations else None
    longest_ms = max(windows.up_ms, windows.down_ms, idle_ms_max)
    is_idle = last is None or now_ms - last > longest_ms
    return reset_windows(windows, now_ms=now_ms, expect=expect) if is_idle else windows


def stabilize(
    windows: StabilizationWindows,
    raw: int,
    *,
    now_ms: int,
    expect: int,
    known_part: int | None = None,
) -> StabilizationResult:
    """Record the recommendation `raw` and return the stabilized count.

    If the load is not fully known, `raw` keeps the count, and `known_part` is what the known load
    needs. Only that can contradict the window, until the window has no complete reading left.
    """
    history = windows.recommendations
    lowest = min([raw, *_within(history, now_ms - windows.up_ms)])
    highest = max([raw, *_within(history, now_ms - windows.down_ms)])
    replicas = min(max(expect, lowest), highest)
    new = Recommendation(now_ms, raw, is_partial=known_part is not None)
    complete = tuple(record for record in history if not record.is_partial)
    if known_part is not None and _within(complete, now_ms - windows.down_ms):
        new = Recommendation(now_ms, min(raw, known_part), is_partial=True)
    return StabilizationResult(replicas=replicas, windows=_record(windows, new))


def _within(recommendations: tuple[Recommendation, ...], after_ms: int) -> list[int]:
    return [record.replicas for record in recommendations if record.at_ms > after_ms]


def _record(windows: StabilizationWindows, new: Recommendation) -> StabilizationWindows:
    after_ms = new.at_ms - max(windows.up_ms, windows.down_ms)
    records = tuple(record for record in windows.recommendations if record.at_ms > after_ms)
    return msgspec.structs.replace(windows, recommendations=(*_compact(records), new))


def _compact(records: tuple[Recommendation, ...]) -> tuple[Recommendation, ...]:
    """Merge the two oldest records when the history is full.

    The later time and the larger count are kept, because losing state is worse than scaling late.
    """
    if len(records) < RECORDS_MAX:
        return records
    first, second, *rest = records
    merged = Recommendation(second.at_ms, max(first.replicas, second.replicas))
    return (merged, *rest)
