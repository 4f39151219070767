"""One member of the service: its rooms, connected to a replica controller.

The same code runs as a process and in virtual time, with different dependencies.
"""

import asyncio
from typing import Final

from examples.rooms.answering import RequestHandler
from examples.rooms.holding import DurableRooms
from examples.rooms.messages import Answer, Count, Counted, Message
from examples.rooms.moving import RoomMigrator
from examples.rooms.world import Dependencies, PeerUnreachableError
from springtide.replicas import Identity, ReplicaController
from springtide.replicas.member.migration import Draining
from springtide.replicas.member.peer_check import PeerCheck
from springtide.replicas.member.shutdown import drain
from springtide.replicas.model.member import Member as OtherMember
from springtide.replicas.model.settings import ReplicaSettings

RECOVERY_S: Final = 1.0
"""Interval at which a restarted member checks whether its old state has been recovered."""
PING_S_MAX: Final = 1.0
EMPTY_S: Final = 0.2
"""Interval at which a member that leaves without becoming Ready checks that it is empty."""


class RoomsMember:
    """A running member. The server calls `answer` for each request."""

    def __init__(self, identity: Identity, settings: ReplicaSettings, world: Dependencies) -> None:
        self._world = world
        self.holding = DurableRooms(world.journal)
        self.controller = ReplicaController(
            settings,
            identity,
            store=world.store,
            clock=world.clock,
            calendar=world.calendar,
            log=world.log,
            metrics=world.metrics,
            drawn_permille=world.drawn_permille,
        )
        self.draining = Draining(
            owned=lambda: self.holding.book.owned, in_flight=self.holding.requests
        )
        self._reaching = PeerCheck(identity.name, self._is_there, timeout_s=PING_S_MAX)
        self._answering = RequestHandler(self.controller, self.holding, world.peers)
        self.moving = RoomMigrator(self.controller, self.holding, world.peers, world.clock)
        self.tasks: list[asyncio.Task[None]] = []
        """Background tasks; they run until cancelled."""

    async def start(self) -> None:
        """Register the callbacks and start the controller and background tasks."""
        controller = self.controller
        controller.set_ready_check(self._is_ready)
        controller.set_stateful_check(self.draining.holds_state)
        controller.subscribe("target_changed", self.moving.wake)
        controller.subscribe("round", self.moving.wake)
        await controller.start()
        self.tasks = [
            asyncio.create_task(self.moving.run(), name="rooms-moving"),
            asyncio.create_task(self._recover(), name="rooms-recovering"),
        ]

    async def answer(self, message: Message) -> Answer:
        """Handle a request from a user or a peer."""
        return await self._answering.answer(message)

    async def leave(self, *, timeout_s: float | None = None) -> bool:
        """Drain and stop; return whether all rooms were handed over."""
        self.moving.wake()
        was_drained = False
        try:
            async with asyncio.timeout(timeout_s):
                was_drained = await drain(self.controller)
                while self.draining.holds_state():
                    await self.holding.moved(timeout_s=EMPTY_S)
        except TimeoutError:
            pass
        await self.close()
        return was_drained and not self.draining.holds_state()

    async def close(self) -> None:
        """Stop without draining."""
        for task in self.tasks:
            task.cancel()
        if self.tasks:
            await asyncio.wait(self.tasks)
        await self.controller.close()

    async def _is_ready(self) -> bool:
        """Return whether peers are reachable. The journal is already loaded at this point."""
        return await self._reaching.check(self.controller.snapshot().members)

    async def _is_there(self, other: OtherMember) -> bool:
        try:
            found = await self._world.peers.ask(other.address, Count(), timeout_s=PING_S_MAX)
        except PeerUnreachableError:
            return False
        return isinstance(found, Counted)

    async def _recover(self) -> None:
        """Take over the previous boot's protection record, or declare that no state is left."""
        if self.holding.has_restored:
            await self.controller.declare_recovered(holds_state=True)
        while True:
            controller = self.controller
            is_out = not controller.is_target() and not controller.is_ready()
            if is_out and not self.draining.holds_state():
                await controller.declare_recovered(holds_state=False)
            await asyncio.sleep(RECOVERY_S)
