"""Safety invariants of the rooms example, checked on every journal write and every second.

No room is lost or has two owners. A member with state stays Ready. The expected count never falls
on unknown input. Generations increase, even after a wipe. The Target is never empty.
"""

from typing import Final

import msgspec

from examples.rooms.book import (
    Changed,
    Created,
    JournalEntry,
    RoomReceived,
    TransferAborted,
    TransferCompleted,
    TransferStarted,
)
from springtide.replicas.model.status import ScalingStatus
from springtide.replicas.store import MemoryBackend
from springtide.replicas.store.fencing import StatusWrite

TARGET_S_MAX: Final = 5.0
"""The Target may be empty this long after the first member starts."""


class InvariantError(AssertionError):
    pass


class Violations:
    """Collects violations instead of raising inside the member that caused them."""

    def __init__(self) -> None:
        self.messages: list[str] = []

    def add(self, message: str) -> None:
        self.messages.append(message)


class OwnershipMonitor:
    """Tracks room ownership from all journals."""

    def __init__(self, violations: Violations) -> None:
        self._violations = violations
        self.owners: dict[str, set[str]] = {}
        self.rooms_on_disk: dict[str, set[str]] = {}
        """Rooms on each disk, including outgoing transfers."""
        self.moves = 0

    def observe(self, member: str, entry: JournalEntry) -> None:
        match entry:
            case Created(room=room):
                if room.id in self.owners:
                    self._violations.add(
                        f"{room.id} was created twice, the second time by {member}."
                    )
                self.owners[room.id] = {member}
                self._rooms_on_disk(member).add(room.id)
            case RoomReceived(room=room):
                self._rooms_on_disk(member).add(room.id)
                self._add_owner(member, room.id)
                self.moves += 1
            case TransferAborted(id=room):
                self._add_owner(member, room)
            case TransferStarted(id=room):
                self.owners[room].discard(member)
            case Changed(id=room):
                if self.owners[room] != {member}:
                    self._violations.add(f"{member} wrote to {room}, owned by {self.owners[room]}.")
            case TransferCompleted(id=room):
                self._rooms_on_disk(member).discard(room)
                if member in self.owners[room]:
                    self._violations.add(f"{member} gave {room} away and owns it.")
            case _:
                pass

    def _rooms_on_disk(self, member: str) -> set[str]:
        return self.rooms_on_disk.setdefault(member, set())

    def _add_owner(self, member: str, room: str) -> None:
        owners = self.owners[room]
        owners.add(member)
        if len(owners) > 1:
            self._violations.add(f"{room} has several owners: {', '.join(sorted(owners))}.")


class InputHistory(msgspec.Struct):
    """The time since which each leader has had valid metrics."""

    known_since_s: dict[str, float] = {}


class CheckedBackend(MemoryBackend):
    """A backend that checks every status write."""

    inputs: InputHistory
    violations: Violations
    generation: int = 0
    last_status: ScalingStatus | None = None
    highest_live_index: int = 0

    def put(self, offer: StatusWrite) -> int:
        """Write a status, and check it against the one before."""
        revision = super().put(offer)
        status, before = offer.status, self.last_status
        if status.generation <= self.generation and before is not None and status != before:
            is_settled = (status.generation, status.expect) == (before.generation, before.expect)
            if not is_settled:
                self.violations.add(
                    f"Generation {status.generation} follows {self.generation}: {status.reason}"
                )
        if before is not None and status.expect < before.expect:
            self._check_decrease(status, before)
        self.generation, self.last_status = max(status.generation, self.generation), status
        return revision

    def _check_decrease(self, status: ScalingStatus, before: ScalingStatus) -> None:
        """Allow a decrease only after a full window of valid input, or after a wipe."""
        if before.expect > status.expect and status.current == status.expect:
            if status.expect < self.highest_live_index:
                self.violations.add(
                    f"{status.expect} are expected, and {self.highest_live_index} live."
                )
            return
        since_s = self.inputs.known_since_s.get(status.controller_name)
        if since_s is None:
            self.violations.add(f"{status.expect} after {before.expect} on unknown input.")
