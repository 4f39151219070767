"""Carries a running scale-down window from one leader to the next, through the status.

Only the falls of the load are stored. While the load needs the desired count there are none, so a
steady workload writes nothing. Windows use monotonic time, and the status Unix time.
"""

from typing import Final

from msgspec.structs import replace

from springtide.replicas.engine.stabilization import Recommendation, StabilizationWindows
from springtide.replicas.model.status import LowLoad

LOW_LOADS_MAX: Final = 32
"""Further falls are left out, which only makes the next leader wait longer for them."""
DRIFT_MS_MAX: Final = 1_000
"""The two clocks are not read at the same instant, which is no reason to write the status."""


def low_loads(
    windows: StabilizationWindows, *, now_ms: int, monotonic_ms: int
) -> tuple[LowLoad, ...]:
    """Return since when the load has needed at most each count, the highest first."""
    if not windows.down_ms or not windows.recommendations:
        return ()
    falls = []
    highest = windows.recommendations[-1].replicas
    for record in reversed(windows.recommendations):
        if record.replicas > highest:
            falls.append(LowLoad(now_ms - (monotonic_ms - record.at_ms), highest))
            highest = record.replicas
    falls.append(LowLoad(0, highest))
    return tuple(reversed(falls))[:LOW_LOADS_MAX]


def are_same(stored: tuple[LowLoad, ...], current: tuple[LowLoad, ...]) -> bool:
    return len(stored) == len(current) and all(
        old.replicas == new.replicas and abs(old.since_ms - new.since_ms) <= DRIFT_MS_MAX
        for old, new in zip(stored, current, strict=True)
    )


def resume_windows(
    windows: StabilizationWindows,
    stored: tuple[LowLoad, ...],
    *,
    expect: int,
    now_ms: int,
    monotonic_ms: int,
) -> StabilizationWindows:
    """Add what the status says. This member's own readings stay, in case their write failed."""
    records, before = list(windows.recommendations), expect
    for low in stored:
        records.append(Recommendation(monotonic_ms - max(0, now_ms - low.since_ms), before))
        before = low.replicas
    # No leader has seen the last count end.
    records.append(Recommendation(monotonic_ms, before))
    return replace(windows, recommendations=tuple(sorted(records, key=lambda r: r.at_ms)))
