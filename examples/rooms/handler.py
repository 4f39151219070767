"""Handles user and peer requests: serves local rooms and forwards the rest."""

import asyncio
from typing import Final, assert_never

from msgspec.structs import replace

from examples.rooms.book import Changed, Created, RoomRejected, TransferExpected
from examples.rooms.dependencies import Peers, PeerUnreachableError
from examples.rooms.messages import (
    CheckTransfer,
    CreateRoom,
    GetOccupancy,
    GetRoom,
    LocateRoom,
    Message,
    NeverCreated,
    No,
    NotFound,
    Occupancy,
    OfferTransfer,
    Response,
    RetryLater,
    RoomResponse,
    TransferRoom,
    UpdateRoom,
    UserRequest,
    Yes,
)
from examples.rooms.placement import owner, target_count
from examples.rooms.room import Room
from examples.rooms.storage import DurableRooms
from springtide.replicas import ReplicaController
from springtide.replicas.member.forwarding import Forward, Forwarding, Serve, Unavailable
from springtide.replicas.member.ownership import owner_of
from springtide.replicas.model.member import Member

MOVE_S_MAX: Final = 2.0
"""Maximum wait for a room that is being transferred."""
FORWARD_S_MAX: Final = 4.0
SEARCH_S_MAX: Final = 1.0
NAME_ATTEMPTS_MAX: Final = 200
"""Attempts to find a room name that hashes to this member."""
_RETRY_S: Final = 1


class RequestHandler:
    def __init__(self, controller: ReplicaController, storage: DurableRooms, peers: Peers) -> None:
        self._controller = controller
        self._storage = storage
        self._peers = peers
        self._name = controller.snapshot().name
        self._forwarding = Forwarding(name=self._name)

    async def handle(self, message: Message) -> Response:
        match message:
            case CreateRoom() | UpdateRoom() | GetRoom():
                with self._storage.requests:
                    return await self._handle_user(message)
            case OfferTransfer():
                return self._handle_offer(message)
            case TransferRoom():
                return self._handle_transfer(message)
            case CheckTransfer(room=room, to=to):
                is_intended = self._storage.book.outgoing.get(room) == to
                return Yes() if is_intended or (room, to) in self._storage.offering else No()
            case LocateRoom(room=room):
                return self._locate(room)
            case GetOccupancy():
                book = self._storage.book
                return Occupancy(people=book.people, rooms=len(book.rooms))
            case _:
                assert_never(message)

    # -- users

    async def _handle_user(self, message: UserRequest) -> Response:
        if isinstance(message, CreateRoom):
            return await self._open(message)
        book = self._storage.book
        if message.room in book.outgoing:
            await self._storage.wait_for_transfer(timeout_s=MOVE_S_MAX)
        if book.accepts_writes(message.room):
            return self._serve(message)
        if message.room in book.outgoing:
            return RetryLater(retry_after_s=_RETRY_S, why=f"{message.room} is being transferred.")
        return await self._route(message)

    def _serve(self, message: UpdateRoom | GetRoom) -> Response:
        if isinstance(message, UpdateRoom):
            self._storage.write(Changed(message.room, message.text, message.people))
        return RoomResponse(room=self._storage.book.rooms[message.room], by=self._name)

    async def _open(self, message: CreateRoom) -> Response:
        snapshot = self._controller.snapshot()
        count = target_count(snapshot)
        if self._accepts_rooms() and count > 0:
            name = self._new_name(snapshot.index or 0, count)
            self._storage.write(Created(Room(id=name, people=message.people)))
            return RoomResponse(room=self._storage.book.rooms[name], by=self._name)
        route = self._forwarding.decide(
            self._name, holds=False, hops=message.hops, count=count, members=snapshot.members
        )
        return await self._forward(message, route)

    def _new_name(self, index: int, count: int) -> str:
        """Return a globally unique room name, preferably one that hashes to this member."""
        start = self._storage.book.created
        names = [f"{self._name}.{start}.{attempt}" for attempt in range(NAME_ATTEMPTS_MAX)]
        return next((name for name in names if owner_of(name, count) == index), names[0])

    async def _route(self, message: UpdateRoom | GetRoom) -> Response:
        snapshot = self._controller.snapshot()
        route = self._forwarding.decide(
            message.room,
            holds=False,
            hops=message.hops,
            count=target_count(snapshot),
            members=snapshot.members,
            given_to=self._storage.book.moved_to.get(message.room, ""),
        )
        if isinstance(route, Unavailable) and message.hops < self._forwarding.hops_max:
            return await self._search(message, snapshot.members)
        return await self._forward(message, route)

    async def _search(self, message: UpdateRoom | GetRoom, members: tuple[Member, ...]) -> Response:
        """Query all peers: a room whose owner is unavailable stays at its previous member."""
        peers = [peer for peer in members if peer.name != self._name]
        responses = await asyncio.gather(
            *(self._send(peer, LocateRoom(room=message.room), SEARCH_S_MAX) for peer in peers)
        )
        for member, response in zip(peers, responses, strict=True):
            if isinstance(response, Yes):
                return await self._forward(message, Forward(member, message.hops + 1))
        if any(
            isinstance(reply, NeverCreated) for reply in (*responses, self._locate(message.room))
        ):
            return NotFound(room=message.room)
        responded = 1 + sum(isinstance(reply, No) for reply in responses)
        why = f"{responded} members responded, and none has {message.room}."
        return RetryLater(retry_after_s=_RETRY_S, why=why)

    def _locate(self, room: str) -> Response:
        book = self._storage.book
        if room in book.rooms:
            return Yes()
        return NeverCreated() if book.was_never_created(room, by=self._name) else No()

    async def _forward(
        self, message: UserRequest, route: Serve | Forward | Unavailable
    ) -> Response:
        match route:
            case Forward(member=member, hops=hops):
                forwarded = replace(message, hops=hops)
                return await self._send(member, forwarded, FORWARD_S_MAX)
            case Unavailable(retry_after_s=retry_after_s, why=why):
                return RetryLater(retry_after_s=retry_after_s, why=why)
            case Serve():
                raise AssertionError("local requests are not forwarded")
            case _:
                assert_never(route)

    async def _send(self, member: Member, message: Message, timeout_s: float) -> Response:
        try:
            return await self._peers.request(member.address, message, timeout_s=timeout_s)
        except PeerUnreachableError as error:
            return RetryLater(retry_after_s=_RETRY_S, why=f"{member.name} is unreachable: {error}")

    # -- peers

    def _accepts_rooms(self) -> bool:
        """Accept rooms only while Target and Ready: protected from scale-down and not draining."""
        return self._controller.is_target() and self._controller.is_ready()

    def _handle_offer(self, message: OfferTransfer) -> Response:
        """Agree to receive a room if it hashes to this member."""
        if not self._accepts_rooms() or owner(
            message.room, self._controller.snapshot(), is_target=True
        ):
            return No(f"{self._name} does not accept this room.")
        if message.room in self._storage.book.rooms:
            return No(f"{message.room} is here.")
        if self._storage.book.incoming.get(message.room) != message.sender:
            self._storage.write(TransferExpected(message.room, message.sender))
        return Yes()

    def _handle_transfer(self, message: TransferRoom) -> Response:
        room, book = message.room, self._storage.book
        entry = book.entry_for(room, message.sender)
        if entry is not None:
            self._storage.write(entry)
        is_rejected = isinstance(entry, RoomRejected) or book.rejected.get(room.id) == room.version
        return No(f"{room.id} was not expected.") if is_rejected else Yes()
