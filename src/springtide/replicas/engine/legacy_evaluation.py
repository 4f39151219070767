"""Evaluation and stabilization for `windowMode: grow`, compatible with legacy fleets.

The first demand opens a window, and the most extreme demand is applied when it ends, so even one
dip causes a scale-down. Scale-down is evaluated last and may undo a scale-up.
"""

from collections.abc import Callable

import msgspec
from msgspec.structs import replace

from springtide.replicas.engine.evaluation import ReplicaCounts, limit_step
from springtide.replicas.engine.suggestions import ReplicaSuggestion
from springtide.replicas.model.limits import ReplicaLimits


class LegacyWindow(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """`pending` is the most extreme demand since the window opened."""

    window_ms: int = 0
    ends_ms: int = 0
    pending: int = 0
    reached: int = 0


class LegacyWindowResult(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    replicas: int
    window: LegacyWindow


def update_up_window(
    window: LegacyWindow, requested: int, *, expect: int, now_ms: int, round_end_ms: int
) -> LegacyWindowResult:
    return _update_window(window, requested, expect, _Times(now_ms, round_end_ms), max)


def update_down_window(
    window: LegacyWindow, requested: int, *, expect: int, now_ms: int, round_end_ms: int
) -> LegacyWindowResult:
    return _update_window(window, requested, expect, _Times(now_ms, round_end_ms), min)


def close_expired(window: LegacyWindow, *, now_ms: int, round_end_ms: int) -> LegacyWindow:
    """Close the window once both it and the round it started have ended."""
    if window.ends_ms and now_ms >= max(window.ends_ms, round_end_ms):
        return LegacyWindow(window_ms=window.window_ms)
    return window


class _Times(msgspec.Struct, frozen=True, gc=False):
    now_ms: int
    round_end_ms: int


def _update_window(
    window: LegacyWindow,
    requested: int,
    expect: int,
    times: _Times,
    extreme: Callable[[int, int], int],
) -> LegacyWindowResult:
    if requested != expect and extreme(requested, expect) == requested:
        window = _open_or_extend(window, requested, times, extreme)
    if not window.ends_ms:
        window = replace(window, reached=requested)
    elif times.now_ms >= window.ends_ms:
        expect = extreme(expect, window.pending)
        window = replace(window, reached=window.pending)
    replicas = extreme(expect, window.reached) if window.reached > 0 else expect
    return LegacyWindowResult(replicas=replicas, window=window)


def _open_or_extend(
    window: LegacyWindow, requested: int, times: _Times, extreme: Callable[[int, int], int]
) -> LegacyWindow:
    if window.ends_ms:
        return replace(window, pending=extreme(window.pending, requested))
    begins_ms = max(times.now_ms, times.round_end_ms)
    return replace(window, ends_ms=begins_ms + window.window_ms, pending=requested)


class LegacyWindows(msgspec.Struct, frozen=True, kw_only=True):
    up: LegacyWindow = LegacyWindow()
    down: LegacyWindow = LegacyWindow()


class LegacyEvaluation(msgspec.Struct, frozen=True, kw_only=True):
    replicas: int
    windows: LegacyWindows


def evaluate_legacy(
    suggestion: ReplicaSuggestion,
    counts: ReplicaCounts,
    *,
    limits: ReplicaLimits,
    windows: LegacyWindows,
    now_ms: int,
    round_end_ms: int,
) -> LegacyEvaluation:
    """Return the desired count."""
    up = update_up_window(
        windows.up,
        _up(suggestion, counts, limits),
        expect=counts.expect,
        now_ms=now_ms,
        round_end_ms=round_end_ms,
    )
    counts = msgspec.structs.replace(counts, expect=up.replicas)
    down = update_down_window(
        windows.down,
        _down(suggestion, counts, limits),
        expect=counts.expect,
        now_ms=now_ms,
        round_end_ms=round_end_ms,
    )
    updated = LegacyWindows(
        up=close_expired(up.window, now_ms=now_ms, round_end_ms=round_end_ms),
        down=close_expired(down.window, now_ms=now_ms, round_end_ms=round_end_ms),
    )
    return LegacyEvaluation(replicas=down.replicas, windows=updated)


def _up(suggestion: ReplicaSuggestion, counts: ReplicaCounts, limits: ReplicaLimits) -> int:
    replicas = min(counts.current, counts.expect)
    requested = counts.override or suggestion.up
    if requested is not None and requested > replicas:
        replicas = limit_step(requested, current=counts.current, limits=limits)
    return _clamp(replicas, counts.floor, limits)


def _down(suggestion: ReplicaSuggestion, counts: ReplicaCounts, limits: ReplicaLimits) -> int:
    replicas = max(counts.current, counts.expect)
    requested = counts.override or suggestion.down
    if requested is not None and 0 < requested < replicas:
        replicas = limit_step(requested, current=counts.current, limits=limits)
    return _clamp(replicas, counts.floor, limits)


def _clamp(replicas: int, floor: int, limits: ReplicaLimits) -> int:
    return min(max(replicas, floor, limits.minimum), limits.maximum)
