"""In-process fault injection, which needs no privileges to simulate a partition."""

import msgspec

from examples.rooms.dependencies import Peers, PeerUnreachableError
from examples.rooms.messages import Message, Response
from springtide.base.clock import WallClock
from springtide.replicas import Metrics
from springtide.replicas.model.query_result import QueryResult, Unreachable


class FaultSwitches(msgspec.Struct, kw_only=True):
    """The active faults."""

    cut_peers: bool = False
    cut_prometheus: bool = False
    clock_offset_s: float = 0.0


class SwitchedPeers:
    """A peer client that can be partitioned."""

    def __init__(self, peers: Peers, switches: FaultSwitches) -> None:
        self._peers = peers
        self._switches = switches

    async def request(self, address: str, message: Message, *, timeout_s: float) -> Response:
        if self._switches.cut_peers:
            raise PeerUnreachableError("network partition")
        return await self._peers.request(address, message, timeout_s=timeout_s)


class SwitchedMetrics:
    """A metrics client that can be partitioned."""

    def __init__(self, metrics: Metrics, switches: FaultSwitches) -> None:
        self._metrics = metrics
        self._switches = switches

    async def answer(self, text: str) -> QueryResult:
        if self._switches.cut_prometheus:
            return Unreachable("network partition")
        return await self._metrics.answer(text)


class SkewedClock:
    """A wall clock with an adjustable offset."""

    def __init__(self, wall_clock: WallClock, switches: FaultSwitches) -> None:
        self._wall_clock = wall_clock
        self._switches = switches

    def unix_s(self) -> float:
        return self._wall_clock.unix_s() + self._switches.clock_offset_s
