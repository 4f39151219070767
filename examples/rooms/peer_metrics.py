"""A replacement for Prometheus: the leader polls each member for its occupancy."""

import asyncio
from collections.abc import Callable
from decimal import Decimal
from typing import Final

from examples.rooms.dependencies import Peers, PeerUnreachableError
from examples.rooms.messages import GetOccupancy, Occupancy
from springtide.base.clock import WallClock
from springtide.replicas.model.member import Member
from springtide.replicas.model.query_result import (
    QueryResult,
    QuerySucceeded,
    TimedSample,
    TimeSeries,
)

REQUEST_TIMEOUT_S: Final = 0.5
AGE_S: Final = 1


class PeerMetrics:
    """Responds to every query with the total occupancy."""

    def __init__(
        self, peers: Peers, members: Callable[[], tuple[Member, ...]], wall_clock: WallClock
    ) -> None:
        self._peers = peers
        self._members = members
        self._wall_clock = wall_clock

    async def answer(self, text: str) -> QueryResult:
        """Return the series for value, member count and sample age."""
        del text
        counts = await asyncio.gather(*(self._count(member) for member in self._members()))
        values = [count.people for count in counts if count is not None]
        rows = (("v", sum(values)), ("n", len(values)), ("age", AGE_S))
        return QuerySucceeded(series=tuple(self._row(*row) for row in rows))

    async def _count(self, member: Member) -> Occupancy | None:
        try:
            response = await self._peers.request(
                member.address, GetOccupancy(), timeout_s=REQUEST_TIMEOUT_S
            )
        except PeerUnreachableError:
            return None
        return response if isinstance(response, Occupancy) else None

    def _row(self, name: str, value: int) -> TimeSeries:
        at_ms = int(self._wall_clock.unix_s() * 1000)
        return TimeSeries({"hpa_q": name}, (TimedSample(at_ms, Decimal(value)),))
