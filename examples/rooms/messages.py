"""Requests and responses of the chat protocol."""

from typing import TypeAlias

import msgspec

from examples.rooms.room import Room

# -- user requests, which members may forward


class Open(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """Open a room."""

    people: int = 0
    hops: int = 0


class Say(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """Post a message or update the occupancy."""

    room: str
    text: str = ""
    people: int | None = None
    hops: int = 0


class Look(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """Read a room."""

    room: str
    hops: int = 0


# -- peer requests


class Offer(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """Propose a transfer."""

    room: str
    giver: str


class Give(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """Transfer a room."""

    room: Room
    giver: str


class Means(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """Check whether a proposed transfer is still intended."""

    room: str
    to: str


class Where(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """Check whether the peer has a room."""

    room: str


class Count(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """Request the peer's occupancy. Also serves as a ping."""


# -- responses


class Shown(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The room after the request, and the member that served it."""

    room: Room
    by: str


class NotFound(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The room does not exist."""

    room: str


class Later(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """Temporarily unavailable; retry later."""

    retry_after_s: int
    why: str


class Yes(msgspec.Struct, frozen=True, tag=True):
    """A positive response."""


class No(msgspec.Struct, frozen=True, tag=True):
    """A negative response."""

    why: str = ""


class Never(msgspec.Struct, frozen=True, tag=True):
    """The name is in the peer's sequence, and the peer has not issued it."""


class Counted(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """A member's occupancy and room count."""

    people: int
    rooms: int


UserRequest: TypeAlias = Open | Say | Look
Message: TypeAlias = UserRequest | Offer | Give | Means | Where | Count
Response: TypeAlias = Shown | NotFound | Later | Yes | No | Never | Counted
