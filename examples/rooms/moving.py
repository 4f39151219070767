"""Migrates rooms to their owners and resumes interrupted transfers."""

import asyncio
from typing import Final, Never

from examples.rooms.book import Dropped, Given, Giving, Kept
from examples.rooms.holding import DurableRooms
from examples.rooms.messages import Answer, Give, Means, Message, No, Offer, Yes
from examples.rooms.placing import owner
from examples.rooms.world import Peers, PeerUnreachableError
from springtide.base.clock import Clock
from springtide.replicas import ReplicaController
from springtide.replicas.model.member import Member

INTERVAL_S: Final = 1.0
"""Interval between scans for misplaced rooms. A Target change triggers one immediately."""
REQUEST_TIMEOUT_S: Final = 1.0
CONCURRENCY_MAX: Final = 8
RECHECK_S: Final = 3.0
"""Delay before checking whether an expected transfer is still intended."""
PROMISE_S_MAX: Final = 120.0
"""Expiry of an expected transfer whose sender has disappeared."""


class RoomMigrator:
    def __init__(
        self, controller: ReplicaController, holding: DurableRooms, peers: Peers, clock: Clock
    ) -> None:
        self._controller = controller
        self._holding = holding
        self._peers = peers
        self._clock = clock
        self._woken = asyncio.Event()
        self._promised_s: dict[str, float] = {}
        self.moved = 0

    def wake(self, *_: object) -> None:
        """Trigger a scan."""
        self._woken.set()

    async def run(self) -> Never:
        """Scan and migrate until cancelled."""
        while True:
            await self.turn()
            try:
                async with asyncio.timeout(INTERVAL_S):
                    await self._woken.wait()
            except TimeoutError:
                pass
            self._woken.clear()

    async def turn(self) -> None:
        """Scan all rooms once."""
        turns = asyncio.Semaphore(CONCURRENCY_MAX)

        async def one(room: str) -> None:
            async with turns:
                await self._settle(room)

        book = self._holding.book
        if book.rooms:
            wanted = [room for room in book.rooms if room in book.giving or self._goal(room)]
            await asyncio.gather(*(one(room) for room in wanted))
        await self._doubt()

    def _goal(self, room: str) -> Member | None:
        is_target = self._controller.is_target()
        return owner(room, self._controller.snapshot(), is_target=is_target)

    async def _settle(self, room: str) -> None:
        """Resume the room's transfer, or start one if the room is misplaced."""
        book = self._holding.book
        if room in book.giving:
            return await self._give(room)
        goal = self._goal(room)
        if goal is None or room not in book.rooms:
            return None
        self._holding.offering.add((room, goal.name))
        try:
            answer = await self._ask(goal, Offer(room=room, giver=self._name))
            if isinstance(answer, Yes) and book.accepts_writes(room):
                version = book.rooms[room].version + 1
                self._holding.write(Giving(room, version, goal.name))
                await self._give(room)
        finally:
            self._holding.offering.discard((room, goal.name))

    async def _give(self, room: str) -> None:
        book = self._holding.book
        to = self._member(book.giving[room])
        if to is None:
            return
        sent = book.rooms[room]
        answer = await self._ask(to, Give(room=sent, giver=self._name))
        if book.giving.get(room) != to.name or book.rooms[room].version != sent.version:
            return
        if isinstance(answer, Yes):
            self._holding.write(Given(room))
            self.moved += 1
        elif isinstance(answer, No):
            self._holding.write(Kept(room, sent.version + 1))

    async def _doubt(self) -> None:
        """Check overdue incoming transfers with their senders."""
        book, now_s = self._holding.book, self._clock.monotonic_s()
        self._promised_s = {each: self._promised_s.get(each, now_s) for each in book.expecting}
        for room, giver in list(book.expecting.items()):
            if now_s - self._promised_s[room] < RECHECK_S:
                continue
            if await self._is_off(room, giver) and book.expecting.get(room) == giver:
                self._holding.write(Dropped(room))

    async def _is_off(self, room: str, giver: str) -> bool:
        member = self._member(giver)
        if member is None:
            waited_s = self._clock.monotonic_s() - self._promised_s[room]
            return waited_s > PROMISE_S_MAX
        answer = await self._ask(member, Means(room=room, to=self._name))
        return isinstance(answer, No)

    def _member(self, name: str) -> Member | None:
        members = self._controller.snapshot().members
        return next((each for each in members if each.name == name), None)

    @property
    def _name(self) -> str:
        return self._controller.snapshot().name

    async def _ask(self, member: Member, message: Message) -> Answer | None:
        try:
            return await self._peers.ask(member.address, message, timeout_s=REQUEST_TIMEOUT_S)
        except PeerUnreachableError:
            return None
