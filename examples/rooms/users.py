"""A load generator that checks every response for consistency.

Requests go to any Ready member, as through a load balancer, and are retried until a timeout.
"""

import asyncio
from collections.abc import Callable, Sequence
from random import Random
from typing import Final, Never

from examples.rooms.checker import ConsistencyChecker
from examples.rooms.dependencies import Peers, PeerUnreachableError
from examples.rooms.messages import (
    CreateRoom,
    GetRoom,
    NotFound,
    Response,
    RetryLater,
    RoomResponse,
    UpdateRoom,
    UserRequest,
)
from springtide.base.clock import Clock

REQUEST_S_MAX: Final = 20.0
TRY_S_MAX: Final = 5.0
PAUSE_S: Final = 0.25
THINK_S: Final = 1.0
READS_IN_TEN: Final = 3

ReadyAddresses = Callable[[], Sequence[str]]
"""Returns the addresses of Ready members."""


class Users:
    """Simulated users, each sending requests sequentially."""

    def __init__(
        self,
        peers: Peers,
        ready_addresses: ReadyAddresses,
        *,
        clock: Clock,
        rng: Random,
        think_s: float = THINK_S,
    ) -> None:
        self._peers = peers
        self._ready_addresses = ready_addresses
        self._clock = clock
        self._rng = rng
        self._think_s = think_s
        self._people = 0
        self.checker = ConsistencyChecker()

    async def open(self, count: int, *, people: int) -> None:
        """Create rooms with a total occupancy of `people`."""
        self._people = people
        while len(self.checker.rooms) < count:
            response = await self.send(CreateRoom(people=people // count))
            if isinstance(response, RoomResponse):
                self.checker.record_open(response.room, response.by)

    def set_occupancy(self, people: int) -> None:
        """Set the total occupancy."""
        self._people = people

    async def simulate(self) -> Never:
        """Simulate one user until cancelled."""
        while True:
            await asyncio.sleep(self._rng.uniform(0.5, 1.5) * self._think_s)
            await self.send_one(self._rng.choice(self.checker.rooms))

    async def send_one(self, room: str) -> None:
        """Send one read or write and check the response."""
        since = self.checker.newest(room)
        if self._rng.randrange(10) < READS_IN_TEN:
            response = await self.send(GetRoom(room=room))
            if isinstance(response, RoomResponse):
                self.checker.record_read(response.room, response.by, since=since)
        else:
            people = self._people // max(1, len(self.checker.rooms))
            response = await self.send(UpdateRoom(room=room, text=f"after {since}", people=people))
            if isinstance(response, RoomResponse):
                self.checker.record_write(response.room, response.by, since=since)
        if isinstance(response, NotFound):
            self.checker.record_lost(room)

    async def check_all_rooms(self) -> None:
        """Check that every room is still readable."""
        missing: dict[str, str] = {}
        for room in self.checker.rooms:
            since = self.checker.newest(room)
            response = await self.send(GetRoom(room=room))
            if isinstance(response, RoomResponse):
                self.checker.record_read(response.room, response.by, since=since)
            else:
                missing[room] = str(response)
        self.checker.record_unavailable(missing)

    async def send(self, message: UserRequest) -> Response:
        """Send a request, retrying until it succeeds or times out."""
        counts, started_s = self.checker.counts, self._clock.monotonic_s()
        tries = 0
        while True:
            response = await self._try(message)
            tries += 1
            if not isinstance(response, RetryLater):
                counts.sent += 1
                counts.first_try += tries == 1
                counts.retried += tries > 1
                return response
            if self._clock.monotonic_s() - started_s > REQUEST_S_MAX:
                counts.sent += 1
                counts.failed += 1
                reason = response.why.split(":")[0]
                counts.reasons[reason] = counts.reasons.get(reason, 0) + 1
                return response
            await asyncio.sleep(PAUSE_S)

    async def _try(self, message: UserRequest) -> Response:
        addresses = self._ready_addresses()
        if not addresses:
            return RetryLater(retry_after_s=1, why="No member is Ready.")
        address = self._rng.choice(addresses)
        try:
            return await self._peers.request(address, message, timeout_s=TRY_S_MAX)
        except PeerUnreachableError as error:
            return RetryLater(retry_after_s=1, why=f"No response: {error}")
