"""Member ordering and indexes, which start at 1.

A pod's index derives from its ordinal. Other members use an allocated index, or their rank by ID
and name.
"""

from collections.abc import Collection, Container, Iterable, Mapping
from typing import Final

from msgspec.structs import replace

from springtide.replicas.model.member import Member

INDEX_MAX: Final = 2**31 - 1


def rank(members: Iterable[Member], self_id: int, self_name: str) -> int | None:
    """Return the member's rank, or None if it is not listed."""
    ordered = sorted((member.id, member.name) for member in members)
    positions = (
        position for position, key in enumerate(ordered, start=1) if key == (self_id, self_name)
    )
    return next(positions, None)


def member_indexes(members: Iterable[Member]) -> dict[str, int]:
    """Return each member's own index, or else its rank."""
    ordered = sorted(members, key=lambda member: (member.id, member.name))
    return {
        member.name: position if member.index is None else member.index
        for position, member in enumerate(ordered, start=1)
    }


def number_members(members: Collection[Member], victims: Container[str]) -> tuple[Member, ...]:
    """Give a Deployment's members the indexes for their records and for `owner_of`.

    These decide no label. Departing members come last, so that keys belong to those that stay.
    """

    def position(member: Member) -> tuple[bool, str]:
        is_departing = member.is_stopping or member.name in victims
        # The ID is left out, because a pod has another one while its member restarts.
        return is_departing and not member.is_target, member.name

    ordered = sorted(members, key=position)
    return tuple(replace(member, index=index) for index, member in enumerate(ordered, start=1))


def renumber_unavailable(
    since_ms: Mapping[int, int], before: Iterable[Member], after: Iterable[Member]
) -> dict[int, int]:
    """Move each member's time to its new index."""
    old = member_indexes(before)
    return {
        index: since_ms[old[name]]
        for name, index in member_indexes(after).items()
        if old.get(name) in since_ms
    }


def first_leader(members: Iterable[Member]) -> Member | None:
    """Return the deterministic leader: the first member with an ordinal, else the last."""
    active = (member for member in members if not member.is_stopping)
    ordered = sorted(active, key=lambda member: (member.id, member.name))
    return next(
        (member for member in ordered if member.has_ordinal), ordered[-1] if ordered else None
    )


def expected_reporters(members: Iterable[Member], *, now_ms: int, warmup_ms: int = 60_000) -> int:
    """Return the number of members that are past their warm-up."""
    return sum(1 for member in members if now_ms - member.started_ms > warmup_ms)


def track_unavailable(
    since_ms: Mapping[int, int],
    members: Collection[Member],
    *,
    now_ms: int,
    needs_labels: bool,
    needs_ready_pod: bool = False,
) -> dict[int, int]:
    """Return since when each index up to the highest has lacked a live, Target and Ready member."""

    def is_serving(member: Member) -> bool:
        if needs_labels and not (member.is_target and member.is_ready):
            return False
        # A pod on a dead node keeps its labels.
        return member.is_alive and (member.is_pod_ready or not needs_ready_pod)

    indexes = member_indexes(members)
    serving = {indexes[member.name] for member in members if is_serving(member)}
    return {
        index: since_ms.get(index, now_ms)
        for index in range(1, max(indexes.values(), default=0) + 1)
        if index not in serving
    }


def without_dead(members: Collection[Member], down: Container[int]) -> list[Member]:
    """Omit the members that are down because they cannot serve, and not because they drain."""

    def could_serve(member: Member) -> bool:
        has_process = member.is_alive or member.is_stopping
        return has_process and member.is_pod_ready and not member.is_failing

    indexes = member_indexes(members)
    return [member for member in members if could_serve(member) or indexes[member.name] not in down]


def find_duplicate(own: Member, members: Iterable[Member]) -> Member | None:
    """Return a later process with the same name or ordinal. An earlier one may be a previous boot."""
    duplicates = (
        member
        for member in members
        if member.boot not in {"", own.boot}
        and member.started_ms > own.started_ms
        and (member.name == own.name or (own.has_ordinal and member.index == own.index))
    )
    return None if own.is_stopping else next(duplicates, None)


def live_boots(members: Iterable[Member]) -> frozenset[str]:
    """Return the boot IDs of live members, including terminating ones still draining."""
    return frozenset(member.boot for member in members if member.is_alive or member.is_stopping)


def allocate_index(holders: Mapping[int, str], member: str, *, previous: int | None = None) -> int:
    """Return the index that `member` holds, else `previous` if free, else the lowest free one.

    Unlike a rank, an allocated index is stable when other members join or leave.
    """
    current = min((index for index, holder in holders.items() if holder == member), default=None)
    if current is not None:
        return current
    if previous is not None and previous not in holders:
        return previous
    return next(index for index in range(1, INDEX_MAX) if index not in holders)
