"""A replacement for Prometheus: the leader polls each member for its occupancy."""

import asyncio
from collections.abc import Callable
from decimal import Decimal
from typing import Final

from examples.rooms.messages import Count, Counted
from examples.rooms.world import Peers, PeerUnreachableError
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
        self, peers: Peers, members: Callable[[], tuple[Member, ...]], calendar: WallClock
    ) -> None:
        self._peers = peers
        self._members = members
        self._calendar = calendar

    async def answer(self, text: str) -> QueryResult:
        """Return the series for value, member count and sample age."""
        del text
        counts = await asyncio.gather(*(self._count(each) for each in self._members()))
        seen = [each.people for each in counts if each is not None]
        rows = (("v", sum(seen)), ("n", len(seen)), ("age", AGE_S))
        return QuerySucceeded(series=tuple(self._row(*each) for each in rows))

    async def _count(self, member: Member) -> Counted | None:
        try:
            found = await self._peers.ask(member.address, Count(), timeout_s=REQUEST_TIMEOUT_S)
        except PeerUnreachableError:
            return None
        return found if isinstance(found, Counted) else None

    def _row(self, name: str, value: int) -> TimeSeries:
        at_ms = int(self._calendar.unix_s() * 1000)
        return TimeSeries({"hpa_q": name}, (TimedSample(at_ms, Decimal(value)),))
