"""Node heartbeats through a Lease."""

from datetime import datetime
from typing import Final

import msgspec

from springtide.edge.cluster import AlreadyExistsError, Cluster, ClusterError
from springtide.model.lease import Lease
from tests.support.fakes.kubernetes.api_objects import format_micro_time

NAMESPACE: Final = "kube-node-lease"
LEASE_S: Final = 40


class Heartbeat:
    """Creates the Lease on first use, and reads it again after an error."""

    def __init__(self, cluster: Cluster, name: str) -> None:
        self._cluster = cluster
        self._name = name
        self._lease: Lease | None = None

    async def renew(self, when: datetime) -> None:
        try:
            lease = self._lease or await self._create_or_read(when)
            renewed = msgspec.structs.replace(lease, renewed=format_micro_time(when))
            self._lease = await self._cluster.replace_lease(renewed)
        except ClusterError:
            self._lease = None
            raise

    async def _create_or_read(self, when: datetime) -> Lease:
        lease = Lease(
            namespace=NAMESPACE,
            name=self._name,
            holder=self._name,
            duration_s=LEASE_S,
            renewed=format_micro_time(when),
        )
        try:
            return await self._cluster.create_lease(lease)
        except AlreadyExistsError:
            return await self._cluster.read_lease(NAMESPACE, self._name)
