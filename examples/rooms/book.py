"""A member's state, computed from its journal entries without I/O.

Exactly one member accepts writes to a room. A transfer has four steps:

1. The owner offers the room. The receiver logs TransferExpected, which counts as state.
2. The owner logs TransferStarted, increments the version and stops accepting writes.
3. The owner sends the room. The receiver logs RoomReceived or RoomRejected.
4. The owner logs TransferCompleted, or TransferAborted with another version increment.

Entries are written before responding, so a member can resume after a crash at any step. Late or
duplicate transfers have a stale version and are ignored.
"""

from typing import Final, TypeAlias, assert_never

import msgspec
from msgspec.structs import replace

from examples.rooms.room import Room, changed
from springtide.replicas.member.migration import Versions

DIGITS_MAX: Final = 12


class Created(msgspec.Struct, frozen=True, tag=True):
    """A room was created on this member."""

    room: Room


class Changed(msgspec.Struct, frozen=True, tag=True):
    """A message was posted or the occupancy changed."""

    id: str
    text: str
    people: int | None


class TransferStarted(msgspec.Struct, frozen=True, tag="Giving"):
    """A transfer started; the room accepts no writes."""

    id: str
    version: int
    to: str


class TransferCompleted(msgspec.Struct, frozen=True, tag="Given"):
    """The receiver confirmed the transfer."""

    id: str


class TransferAborted(msgspec.Struct, frozen=True, tag="Kept"):
    """The receiver rejected the transfer. The new version invalidates the copy sent."""

    id: str
    version: int


class TransferExpected(msgspec.Struct, frozen=True, tag="Expecting"):
    """This member agreed to receive a room from `sender`."""

    id: str
    sender: str = msgspec.field(name="giver")


class TransferCancelled(msgspec.Struct, frozen=True, tag="Dropped"):
    """The sender cancelled the transfer."""

    id: str


class RoomRejected(msgspec.Struct, frozen=True, tag="Refused"):
    """An unexpected room arrived; that version will never be accepted."""

    id: str
    version: int


class RoomReceived(msgspec.Struct, frozen=True, tag="Taken"):
    """A room was received."""

    room: Room


JournalEntry: TypeAlias = (
    Created
    | Changed
    | TransferStarted
    | TransferCompleted
    | TransferAborted
    | TransferExpected
    | TransferCancelled
    | RoomRejected
    | RoomReceived
)


class RoomBook:
    """A member's rooms, forwarding addresses and transfers in progress."""

    def __init__(self) -> None:
        self.rooms: dict[str, Room] = {}
        """Local rooms, including unconfirmed outgoing transfers."""
        self.outgoing: dict[str, str] = {}
        """Receiver of each outgoing transfer."""
        self.moved_to: dict[str, str] = {}
        """Receiver of each completed transfer."""
        self.incoming: dict[str, str] = {}
        """Sender of each expected transfer."""
        self.rejected: dict[str, int] = {}
        self.versions = Versions()
        self.created = 0

    def accepts_writes(self, room: str) -> bool:
        return room in self.rooms and room not in self.outgoing

    @property
    def owned(self) -> int:
        """Return the number of rooms and expected transfers."""
        return len(self.rooms) + len(self.incoming)

    @property
    def people(self) -> int:
        """Return how many people are in the rooms here."""
        return sum(room.people for room in self.rooms.values())

    def was_never_created(self, room: str, *, by: str) -> bool:
        """Return whether the name is in this member's sequence but has not been issued."""
        creator, _, rest = room.partition(".")
        number = rest.partition(".")[0]
        is_number = number.isascii() and number.isdecimal() and len(number) <= DIGITS_MAX
        return creator == by and (not is_number or int(number) >= self.created)

    def entry_for(self, room: Room, sender: str) -> JournalEntry | None:
        """Return the journal entry for an incoming room, or None for a duplicate."""
        if not self.versions.accepts(room.id, room.version):
            return None
        if self.incoming.get(room.id) == sender:
            return RoomReceived(room)
        return RoomRejected(room.id, room.version)

    def apply(self, entry: JournalEntry) -> None:
        match entry:
            case Created(room=room):
                self.created += 1
                self._store(room)
            case Changed(id=key, text=text, people=people):
                self.versions.write(key, self.rooms[key].version)
                self.rooms[key] = changed(self.rooms[key], text=text, people=people)
            case TransferStarted(id=key, version=version, to=to):
                self._store(replace(self.rooms[key], version=version))
                self.outgoing[key] = to
            case TransferCompleted(id=key):
                self.moved_to[key] = self.outgoing.pop(key)
                del self.rooms[key]
            case TransferAborted(id=key, version=version):
                del self.outgoing[key]
                self._store(replace(self.rooms[key], version=version))
            case TransferExpected(id=key, sender=sender):
                self.incoming[key] = sender
            case TransferCancelled(id=key):
                self.incoming.pop(key, None)
            case RoomRejected(id=key, version=version):
                self.versions.record(key, version)
                self.rejected[key] = version
            case RoomReceived(room=room):
                del self.incoming[room.id]
                self.moved_to.pop(room.id, None)
                self._store(room)
            case _:
                assert_never(entry)

    def _store(self, room: Room) -> None:
        self.versions.record(room.id, room.version)
        self.rooms[room.id] = room
