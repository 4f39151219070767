"""One evaluation as older fleets do it: one direction after the other, each with its window.

Shrinking comes last and may undo growing. `evaluation` is what a new fleet takes.
"""

from collections.abc import Callable

import msgspec
from msgspec.structs import replace

from springtide.replicas.engine.evaluation import ReplicaCounts, limit_step
from springtide.replicas.engine.suggestions import ReplicaSuggestion
from springtide.replicas.model.limits import ReplicaLimits


class LegacyWindow(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """One direction's window: when it ends, and the extreme that was asked for since it opened."""

    window_ms: int = 0
    ends_ms: int = 0
    pending: int = 0
    reached: int = 0


class LegacyWindowResult(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The number that the window lets through, and the window as it is now."""

    replicas: int
    window: LegacyWindow


def update_up_window(
    window: LegacyWindow, asked: int, *, expect: int, now_ms: int, calm_ms: int
) -> LegacyWindowResult:
    """Fold a number into the window that grows; `calm_ms` is when the running round is over."""
    return _update_window(window, asked, expect, _Times(now_ms, calm_ms), max)


def update_down_window(
    window: LegacyWindow, asked: int, *, expect: int, now_ms: int, calm_ms: int
) -> LegacyWindowResult:
    """Fold a number into the window that shrinks."""
    return _update_window(window, asked, expect, _Times(now_ms, calm_ms), min)


def close_expired(window: LegacyWindow, *, now_ms: int, calm_ms: int) -> LegacyWindow:
    """Return the window shut, once it has ended and the round that it began is over."""
    if window.ends_ms and now_ms >= max(window.ends_ms, calm_ms):
        return LegacyWindow(window_ms=window.window_ms)
    return window


class _Times(msgspec.Struct, frozen=True, gc=False):
    now_ms: int
    calm_ms: int


def _update_window(
    window: LegacyWindow, asked: int, expect: int, times: _Times, further: Callable[[int, int], int]
) -> LegacyWindowResult:
    if asked != expect and further(asked, expect) == asked:
        window = _open_or_extend(window, asked, times, further)
    if not window.ends_ms:
        window = replace(window, reached=asked)
    elif times.now_ms >= window.ends_ms:
        expect = further(expect, window.pending)
        window = replace(window, reached=window.pending)
    replicas = further(expect, window.reached) if window.reached > 0 else expect
    return LegacyWindowResult(replicas=replicas, window=window)


def _open_or_extend(
    window: LegacyWindow, asked: int, times: _Times, further: Callable[[int, int], int]
) -> LegacyWindow:
    if window.ends_ms:
        return replace(window, pending=further(window.pending, asked))
    begins_ms = max(times.now_ms, times.calm_ms)
    return replace(window, ends_ms=begins_ms + window.window_ms, pending=asked)


class LegacyWindows(msgspec.Struct, frozen=True, kw_only=True):
    """Both windows."""

    up: LegacyWindow = LegacyWindow()
    down: LegacyWindow = LegacyWindow()


class LegacyEvaluation(msgspec.Struct, frozen=True, kw_only=True):
    """The number of replicas to expect, and the windows after it."""

    replicas: int
    windows: LegacyWindows


def evaluate_legacy(
    suggestion: ReplicaSuggestion,
    standing: ReplicaCounts,
    *,
    limits: ReplicaLimits,
    windows: LegacyWindows,
    now_ms: int,
    calm_ms: int,
) -> LegacyEvaluation:
    """Return what to expect; the running round is over at `calm_ms`."""
    raised = update_up_window(
        windows.up,
        _up(suggestion, standing, limits),
        expect=standing.expect,
        now_ms=now_ms,
        calm_ms=calm_ms,
    )
    standing = msgspec.structs.replace(standing, expect=raised.replicas)
    lowered = update_down_window(
        windows.down,
        _down(suggestion, standing, limits),
        expect=standing.expect,
        now_ms=now_ms,
        calm_ms=calm_ms,
    )
    pair = LegacyWindows(
        up=close_expired(raised.window, now_ms=now_ms, calm_ms=calm_ms),
        down=close_expired(lowered.window, now_ms=now_ms, calm_ms=calm_ms),
    )
    return LegacyEvaluation(replicas=lowered.replicas, windows=pair)


def _up(suggestion: ReplicaSuggestion, standing: ReplicaCounts, limits: ReplicaLimits) -> int:
    reached = min(standing.current, standing.expect)
    asked = standing.ordered or suggestion.up
    if asked is not None and asked > reached:
        reached = limit_step(asked, current=standing.current, limits=limits)
    return _clamp(reached, standing.floor, limits)


def _down(suggestion: ReplicaSuggestion, standing: ReplicaCounts, limits: ReplicaLimits) -> int:
    reached = max(standing.current, standing.expect)
    asked = standing.ordered or suggestion.down
    if asked is not None and 0 < asked < reached:
        reached = limit_step(asked, current=standing.current, limits=limits)
    return _clamp(reached, standing.floor, limits)


def _clamp(replicas: int, floor: int, limits: ReplicaLimits) -> int:
    return min(max(replicas, floor, limits.least), limits.most)
