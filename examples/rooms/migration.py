"""Migrates rooms to their owners and resumes interrupted transfers."""

import asyncio
from typing import Final, Never

from examples.rooms.book import (
    TransferAborted,
    TransferCancelled,
    TransferCompleted,
    TransferStarted,
)
from examples.rooms.dependencies import Peers, PeerUnreachableError
from examples.rooms.messages import (
    CheckTransfer,
    Message,
    No,
    OfferTransfer,
    Response,
    TransferRoom,
    Yes,
)
from examples.rooms.placement import owner
from examples.rooms.storage import DurableRooms
from springtide.base.clock import Clock
from springtide.replicas import ReplicaController
from springtide.replicas.model.member import Member

INTERVAL_S: Final = 1.0
"""Interval between scans for misplaced rooms. A Target change triggers one immediately."""
REQUEST_TIMEOUT_S: Final = 1.0
CONCURRENCY_MAX: Final = 8
RECHECK_S: Final = 3.0
"""Delay before checking whether an expected transfer is still intended."""
INCOMING_S_MAX: Final = 120.0
"""Expiry of an expected transfer whose sender has disappeared."""


class RoomMigrator:
    def __init__(
        self, controller: ReplicaController, storage: DurableRooms, peers: Peers, clock: Clock
    ) -> None:
        self._controller = controller
        self._storage = storage
        self._peers = peers
        self._clock = clock
        self._woken = asyncio.Event()
        self._incoming_since_s: dict[str, float] = {}
        self.moved = 0

    def wake(self, *_: object) -> None:
        """Trigger a scan."""
        self._woken.set()

    async def run(self) -> Never:
        """Scan and migrate until cancelled."""
        while True:
            await self.scan()
            try:
                async with asyncio.timeout(INTERVAL_S):
                    await self._woken.wait()
            except TimeoutError:
                pass
            self._woken.clear()

    async def scan(self) -> None:
        """Scan all rooms once."""
        slots = asyncio.Semaphore(CONCURRENCY_MAX)

        async def migrate(room: str) -> None:
            async with slots:
                await self._migrate(room)

        book = self._storage.book
        if book.rooms:
            misplaced = [
                room for room in book.rooms if room in book.outgoing or self._destination(room)
            ]
            await asyncio.gather(*(migrate(room) for room in misplaced))
        await self._check_incoming()

    def _destination(self, room: str) -> Member | None:
        is_target = self._controller.is_target()
        return owner(room, self._controller.snapshot(), is_target=is_target)

    async def _migrate(self, room: str) -> None:
        """Resume the room's transfer, or start one if the room is misplaced."""
        book = self._storage.book
        if room in book.outgoing:
            return await self._transfer(room)
        destination = self._destination(room)
        if destination is None or room not in book.rooms:
            return None
        self._storage.offering.add((room, destination.name))
        try:
            response = await self._send(destination, OfferTransfer(room=room, sender=self._name))
            if isinstance(response, Yes) and book.accepts_writes(room):
                version = book.rooms[room].version + 1
                self._storage.write(TransferStarted(room, version, destination.name))
                await self._transfer(room)
        finally:
            self._storage.offering.discard((room, destination.name))

    async def _transfer(self, room: str) -> None:
        book = self._storage.book
        receiver = self._member(book.outgoing[room])
        if receiver is None:
            return
        sent = book.rooms[room]
        response = await self._send(receiver, TransferRoom(room=sent, sender=self._name))
        if book.outgoing.get(room) != receiver.name or book.rooms[room].version != sent.version:
            return
        if isinstance(response, Yes):
            self._storage.write(TransferCompleted(room))
            self.moved += 1
        elif isinstance(response, No):
            self._storage.write(TransferAborted(room, sent.version + 1))

    async def _check_incoming(self) -> None:
        """Check overdue incoming transfers with their senders."""
        book, now_s = self._storage.book, self._clock.monotonic_s()
        self._incoming_since_s = {
            room: self._incoming_since_s.get(room, now_s) for room in book.incoming
        }
        for room, sender in list(book.incoming.items()):
            if now_s - self._incoming_since_s[room] < RECHECK_S:
                continue
            if await self._is_cancelled(room, sender) and book.incoming.get(room) == sender:
                self._storage.write(TransferCancelled(room))

    async def _is_cancelled(self, room: str, sender: str) -> bool:
        member = self._member(sender)
        if member is None:
            waited_s = self._clock.monotonic_s() - self._incoming_since_s[room]
            return waited_s > INCOMING_S_MAX
        response = await self._send(member, CheckTransfer(room=room, to=self._name))
        return isinstance(response, No)

    def _member(self, name: str) -> Member | None:
        members = self._controller.snapshot().members
        return next((member for member in members if member.name == name), None)

    @property
    def _name(self) -> str:
        return self._controller.snapshot().name

    async def _send(self, member: Member, message: Message) -> Response | None:
        try:
            return await self._peers.request(member.address, message, timeout_s=REQUEST_TIMEOUT_S)
        except PeerUnreachableError:
            return None
