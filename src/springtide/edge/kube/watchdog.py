"""Detects dead connections to the API server by using a lease as a heartbeat.

A proxy can drop the traffic of open connections while TCP still looks healthy. The holder renews a lease
every few seconds, so a renewal that only a new connection can see shows that the old ones are dead.
"""

import asyncio
from typing import Final, Never

from springtide.edge.cluster import ClusterError
from springtide.edge.json_log import Log
from springtide.edge.kube.cluster import KubeCluster
from springtide.edge.kube.connection import KubeConnection
from springtide.edge.kube.informer import InformerTiming
from springtide.model.lease import Lease

STALE_FRACTION: Final = 1 / 3
"""The part of the lease duration without a renewal after which the lease is read directly."""
LAG_FRACTION: Final = 1 / 10
"""The part of the lease duration that the watch then has to catch up."""


class LeaseWatchdog:
    """Replaces all connections of a client when its watch of a lease stalls."""

    def __init__(self, connection: KubeConnection, *, timing: InformerTiming, log: Log) -> None:
        self._connection = connection
        self._timing = timing
        self._log = log
        self._lease: Lease | None = None
        self._changed = asyncio.Event()

    def observe(self, lease: Lease | None) -> None:
        """Record the lease that the watch delivered; None if it was deleted."""
        self._lease = lease
        self._changed.set()

    async def run(self) -> Never:
        """Monitor the watch until cancelled."""
        while True:
            self._changed.clear()
            lease = self._lease
            if lease is None or lease.duration_s <= 0:
                await self._changed.wait()
            elif await self._is_stalled(lease):
                message = f"The watch missed a renewal of lease {lease.namespace}/{lease.name}."
                self._log("reconnecting", is_fault=True, message=message)
                await self._connection.reconnect()

    async def _is_stalled(self, lease: Lease) -> bool:
        stale_s = lease.duration_s * STALE_FRACTION
        if await self._changes_within(stale_s):
            return False
        try:
            async with self._connection.separate() as fresh, asyncio.timeout(stale_s):
                cluster = KubeCluster(fresh, timing=self._timing)
                current = await cluster.read_lease(lease.namespace, lease.name)
        except (ClusterError, TimeoutError) as error:
            self._log("lease_unknown", is_fault=True, message=str(error) or "the request timed out")
            return False
        return current != lease and not await self._changes_within(lease.duration_s * LAG_FRACTION)

    async def _changes_within(self, timeout_s: float) -> bool:
        try:
            async with asyncio.timeout(timeout_s):
                return await self._changed.wait()
        except TimeoutError:
            return False
