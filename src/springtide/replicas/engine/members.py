"""Member ordering and indexes, which start at 1.

A pod's index derives from its ordinal. Other members use an allocated index, or their rank by ID
and name.
"""

from collections.abc import Iterable, Mapping
from typing import Final

from springtide.replicas.model.member import Member

INDEX_MAX: Final = 2**31 - 1


def rank(members: Iterable[Member], self_id: int, self_name: str) -> int | None:
    """Return the member's rank, or None if it is not listed."""
    ordered = sorted((each.id, each.name) for each in members)
    found = (place for place, each in enumerate(ordered, start=1) if each == (self_id, self_name))
    return next(found, None)


def member_indexes(members: Iterable[Member]) -> dict[str, int]:
    """Return each member's own index, or else its rank."""
    ordered = sorted(members, key=lambda each: (each.id, each.name))
    return {
        each.name: place if each.index is None else each.index
        for place, each in enumerate(ordered, start=1)
    }


def first_leader(members: Iterable[Member]) -> Member | None:
    """Return the deterministic leader: the first member with an ordinal, else the last."""
    staying = (each for each in members if not each.is_stopping)
    ordered = sorted(staying, key=lambda each: (each.id, each.name))
    return next((each for each in ordered if each.has_ordinal), ordered[-1] if ordered else None)


def expected_reporters(members: Iterable[Member], *, now_ms: int, warmup_ms: int = 60_000) -> int:
    """Return the number of members that are past their warm-up."""
    return sum(1 for each in members if now_ms - each.started_ms > warmup_ms)


def live_boots(members: Iterable[Member]) -> frozenset[str]:
    """Return the boot IDs of live members, including terminating ones still draining."""
    return frozenset(each.boot for each in members if each.is_alive or each.is_stopping)


def allocate_index(taken: Mapping[int, str], own: str, *, before: int | None = None) -> int:
    """Return the index that `own` holds, else `before` if free, else the lowest free one.

    Unlike a rank, an allocated index is stable when other members join or leave.
    """
    held = min((index for index, holder in taken.items() if holder == own), default=None)
    if held is not None:
        return held
    if before is not None and before not in taken:
        return before
    return next(index for index in range(1, INDEX_MAX) if index not in taken)
