"""Holds: conditions that block scale-down regardless of load.

Unlike an unknown metric, a hold does not affect the stabilization windows, so scale-down resumes as
soon as it clears. Holds never block a scale-up or a forced override.
"""

from collections.abc import Collection
from typing import Final

import msgspec

from springtide.replicas.engine.evaluation import ReplicaCounts
from springtide.replicas.model.limits import ReplicaLimits

CLOCK_OFFSET_MS_MAX: Final = 30_000
"""Clock skew above which scale-down is blocked."""
LISTED_INDEXES_MAX: Final = 8
"""Maximum number of indexes listed in a message."""
_UNTIL_TIMEOUT: Final = "scale-down waits up to unavailableTimeout."


class HoldResult(msgspec.Struct, frozen=True):
    replicas: int
    messages: tuple[str, ...]


def apply_holds(
    replicas: int, counts: ReplicaCounts, holds: tuple[str, ...], *, limits: ReplicaLimits
) -> HoldResult:
    is_forced = counts.is_forced and counts.override is not None
    allowed = replicas if is_forced else max(replicas, min(counts.expect, limits.maximum))
    if not holds or allowed == replicas:
        return HoldResult(replicas, holds)
    return HoldResult(allowed, (*holds, f"Scale-down is blocked; keeping {allowed}."))


def keep_capacity(
    held: HoldResult, *, present: int, for_unknown: int, unavailable: Collection[int]
) -> HoldResult:
    """Shorten a scale-down from `present` members, without blocking the rest of it.

    `for_unknown` is the count if each member of unknown load is full. A member that is
    `unavailable` is no capacity, so a higher one stays in its place.
    """
    replicas, messages = held.replicas, held.messages
    if replicas < min(for_unknown, present):
        replicas = min(for_unknown, present)
        messages += (f"A member of unknown load counts as full; keeping {replicas}.",)
    needed = min(replicas_for(replicas, unavailable), present)
    if replicas < needed:
        below = [index for index in sorted(unavailable) if index <= needed]
        replicas = needed
        messages += (f"{_members(below)} not serving yet; keeping {replicas}.",)
    return HoldResult(replicas, messages)


def gap_holds(live: Collection[int], down: Collection[int] = ()) -> tuple[str, ...]:
    """Return a hold if an index below the highest live member is missing, and not yet `down`."""
    missing = sorted(set(range(1, max(live, default=0))).difference(live, down))
    if not missing:
        return ()
    return (f"{_members(missing)} missing below live member {max(live)}; {_UNTIL_TIMEOUT}",)


def loading_holds(loading: Collection[int]) -> tuple[str, ...]:
    """Return a hold if a desired member does not serve yet: it would be the first to go."""
    return (f"{_members(sorted(loading))} not serving yet; {_UNTIL_TIMEOUT}",) if loading else ()


def replicas_for(serving: int, down: Collection[int]) -> int:
    """Return the lowest count that has `serving` members which are not down."""
    count = serving
    for index in sorted(down):
        count += index <= count
    return count


def describe_down(down: Collection[int]) -> tuple[str, ...]:
    return (f"{_members(sorted(down))} down and not counted as capacity.",) if down else ()


def clock_holds(offset_ms: int, *, offset_ms_max: int = CLOCK_OFFSET_MS_MAX) -> tuple[str, ...]:
    """Return a hold if the clock skew is too large."""
    if abs(offset_ms) <= offset_ms_max:
        return ()
    return (f"The local clock is off by {abs(offset_ms) / 1000:g} s; synchronize it.",)


def format_indexes(indexes: Collection[int]) -> str:
    names = [str(index) for index in sorted(indexes)]
    more = len(names) - LISTED_INDEXES_MAX
    return ", ".join(names[:LISTED_INDEXES_MAX]) + (f" and {more} more" if more > 0 else "")


def _members(indexes: list[int]) -> str:
    return (
        f"Member {indexes[0]} is" if len(indexes) == 1 else f"Members {format_indexes(indexes)} are"
    )
