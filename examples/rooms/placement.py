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
                index
                for index, member in members_by_index(snapshot.members).items()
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
    candidates = {
        index: member
        for index, member in members_by_index(snapshot.members).items()
        if member.is_target and member.is_ready and not member.is_stopping and index <= count
    }
    if is_target and snapshot.index is not None and snapshot.index <= count:
        owner_index = owner_of(room, count)
        return candidates.get(owner_index) if owner_index != snapshot.index else None
    candidates.pop(snapshot.index or 0, None)
    if not candidates:
        return None
    return candidates[owner_of(room, count, absent=set(range(1, count + 1)) - set(candidates))]
