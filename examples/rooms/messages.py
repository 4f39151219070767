"""Requests and responses of the chat protocol."""

from typing import TypeAlias

import msgspec

from examples.rooms.room import Room

# -- user requests, which members may forward


class CreateRoom(msgspec.Struct, frozen=True, kw_only=True, tag="Open"):
    """Open a room."""

    people: int = 0
    hops: int = 0


class UpdateRoom(msgspec.Struct, frozen=True, kw_only=True, tag="Say"):
    """Post a message or update the occupancy."""

    room: str
    text: str = ""
    people: int | None = None
    hops: int = 0


class GetRoom(msgspec.Struct, frozen=True, kw_only=True, tag="Look"):
    """Read a room."""

    room: str
    hops: int = 0


# -- peer requests


class OfferTransfer(msgspec.Struct, frozen=True, kw_only=True, tag="Offer"):
    """Propose a transfer."""

    room: str
    sender: str = msgspec.field(name="giver")


class TransferRoom(msgspec.Struct, frozen=True, kw_only=True, tag="Give"):
    """Transfer a room."""

    room: Room
    sender: str = msgspec.field(name="giver")


class CheckTransfer(msgspec.Struct, frozen=True, kw_only=True, tag="Means"):
    """Check whether a proposed transfer is still intended."""

    room: str
    to: str


class LocateRoom(msgspec.Struct, frozen=True, kw_only=True, tag="Where"):
    """Check whether the peer has a room."""

    room: str


class GetOccupancy(msgspec.Struct, frozen=True, kw_only=True, tag="Count"):
    """Request the peer's occupancy. Also serves as a ping."""


# -- responses


class RoomResponse(msgspec.Struct, frozen=True, kw_only=True, tag="Shown"):
    """The room after the request, and the member that served it."""

    room: Room
    by: str


class NotFound(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The room does not exist."""

    room: str


class RetryLater(msgspec.Struct, frozen=True, kw_only=True, tag="Later"):
    """Temporarily unavailable; retry later."""

    retry_after_s: int
    why: str


class Yes(msgspec.Struct, frozen=True, tag=True):
    """A positive response."""


class No(msgspec.Struct, frozen=True, tag=True):
    """A negative response."""

    why: str = ""


class NeverCreated(msgspec.Struct, frozen=True, tag="Never"):
    """The name is in the peer's sequence, and the peer has not issued it."""


class Occupancy(msgspec.Struct, frozen=True, kw_only=True, tag="Counted"):
    """A member's occupancy and room count."""

    people: int
    rooms: int


UserRequest: TypeAlias = CreateRoom | UpdateRoom | GetRoom
Message: TypeAlias = (
    UserRequest | OfferTransfer | TransferRoom | CheckTransfer | LocateRoom | GetOccupancy
)
Response: TypeAlias = RoomResponse | NotFound | RetryLater | Yes | No | NeverCreated | Occupancy
