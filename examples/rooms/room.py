"""A chat room."""

from typing import Final

import msgspec

MESSAGES_MAX: Final = 20
"""Number of recent messages kept per room."""


class Room(msgspec.Struct, frozen=True, kw_only=True):
    """A room. Every write and transfer increments its version."""

    id: str
    version: int = 1
    people: int = 0
    messages: tuple[str, ...] = msgspec.field(default=(), name="said")


def changed(room: Room, *, text: str, people: int | None) -> Room:
    """Return the next version of a room, with a new message or occupancy."""
    messages = (*room.messages, text)[-MESSAGES_MAX:] if text else room.messages
    return Room(
        id=room.id,
        version=room.version + 1,
        people=room.people if people is None else people,
        messages=messages,
    )
