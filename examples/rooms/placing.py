"""Selects a room's owner from a member's snapshot."""

from springtide.replicas import Snapshot
from springtide.replicas.engine.phases import RoundPhase
from springtide.replicas.member.forwarding import members_by_index
from springtide.replicas.member.ownership import owner_of
from springtide.replicas.model.member import Member


def target_count(snapshot: Snapshot) -> int:
    """Return how many members own state: the old number until a round starts, then the new one."""
    status = snapshot.status
    if status is None:
        return max(
            (
                each
                for each, member in members_by_index(snapshot.members).items()
                if member.is_target
            ),
            default=0,
        )
    return status.current if snapshot.phase is RoundPhase.PENDING else status.expect


def owner(room: str, snapshot: Snapshot, *, is_target: bool) -> Member | None:
    """Return the peer to which a room should move, or None if it stays.

    If the owner is absent or not Ready, the room stays unless this member is draining.
    """
    count = target_count(snapshot)
    if count < 1:
        return None
    there = {
        index: each
        for index, each in members_by_index(snapshot.members).items()
        if each.is_target and each.is_ready and not each.is_stopping and index <= count
    }
    if is_target and snapshot.index is not None and snapshot.index <= count:
        found = owner_of(room, count)
        return there.get(found) if found != snapshot.index else None
    there.pop(snapshot.index or 0, None)
    if not there:
        return None
    return there[owner_of(room, count, absent=set(range(1, count + 1)) - set(there))]
