"""Leader lock on a Lease, with a fencing token.

A new token exceeds those in both the Lease and the status, so it increases even if the Lease is
deleted. A holder that cannot renew in time gives up by its own clock.
"""

import math
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.edge.cluster import Cluster, NotFoundError
from springtide.edge.cluster import errors as cluster_errors
from springtide.model.lease import Lease
from springtide.replicas.store.errors import StoreConflictError
from springtide.replicas.store.events import ABSENT
from springtide.replicas.store.fencing import FenceReason
from springtide.replicas.store.kubernetes.observed_lease import ObservedLease, token_of
from springtide.replicas.store.kubernetes.status import StatusMap
from springtide.replicas.store.kubernetes.timing import KubernetesStoreTiming
from springtide.replicas.store.port import LockGrant

TRIES_MAX: Final = 3
"""Renewal attempts after conflicting updates that kept the holder."""
RELEASED_S: Final = 1
"""Duration of a released Lease."""


class _HeldLease(msgspec.Struct, frozen=True, kw_only=True):
    lease: Lease
    ttl_s: float
    renewed_s: float

    @property
    def token(self) -> int:
        return token_of(self.lease)

    @property
    def ends_s(self) -> float:
        return self.renewed_s + self.ttl_s

    def is_still(self, lease: Lease | None) -> bool:
        """Return whether the Lease still has this holder and token."""
        if lease is None:
            return False
        return (lease.holder, token_of(lease)) == (self.lease.holder, self.token)


class FencedLeaseLock:
    def __init__(
        self,
        cluster: Cluster,
        lease: Lease,
        *,
        fence: StatusMap,
        sighting: ObservedLease,
        pace: KubernetesStoreTiming,
    ) -> None:
        self._cluster = cluster
        self._empty = lease
        self._fence = fence
        self._observed = sighting
        self._timing = pace
        self._token_max = 0
        self._holding: _HeldLease | None = None

    async def acquire(self, holder: str, *, ttl_ms: int) -> LockGrant | None:
        found = await self.read()
        if not self._observed.is_free(self._timing.now_s()):
            return None
        token = 1 + max(token_of(found), await self._fence.token(), self._token_max)
        sent_s, now = self._timing.now_s(), self._timing.written_now()
        wanted = replace(
            found or self._empty,
            holder=holder,
            duration_s=math.ceil(ttl_ms / 1000),
            acquired=now,
            renewed=now,
            transitions=token,
        )
        lease = await self._taken(wanted, sent_s)
        if lease is None:
            return None
        self._token_max = token
        if not await self._fence.claim(token):
            # Another leader came and went since the fence was read.
            await self._free(lease)
            return None
        self._holding = _HeldLease(lease=lease, ttl_s=ttl_ms / 1000, renewed_s=sent_s)
        return LockGrant(token)

    async def renew(self, token: int) -> None:
        holding = self._held(token)
        for _ in range(TRIES_MAX):
            sent_s = self._timing.now_s()
            try:
                lease = await self._cluster.replace_lease(
                    replace(holding.lease, renewed=self._timing.written_now())
                )
            except (cluster_errors.ConflictError, NotFoundError):
                holding = replace(holding, lease=await self._still(holding))
                continue
            self._observed.see(lease, sent_s)
            self._holding = replace(holding, lease=lease, renewed_s=sent_s)
            return
        raise self._deposed()

    async def release(self, token: int) -> None:
        holding, self._holding = self._holding, None
        if holding is None or holding.token != token:
            return
        found = await self.read()
        if found is not None and holding.is_still(found):
            await self._free(found)

    async def check(self, token: int) -> None:
        """Raise StoreConflictError unless `token` is current; ABSENT matches a free lock."""
        holding = self._holding if self._holding and self._holding.token == token else None
        if holding is not None:
            self._held(token)
        found = await self.read()
        is_free = self._observed.is_free(self._timing.now_s())
        now = ABSENT if is_free else token_of(found)
        if now != token or (holding is not None and not holding.is_still(found)):
            raise self._deposed()

    def _held(self, token: int) -> _HeldLease:
        holding = self._holding
        if holding is None or holding.token != token or self._timing.now_s() >= holding.ends_s:
            raise self._deposed()
        return holding

    async def _still(self, holding: _HeldLease) -> Lease:
        """Reread the Lease, or raise if it was lost."""
        found = await self.read()
        if found is None or not holding.is_still(found):
            self._holding = None
            raise self._deposed()
        return found

    async def read(self) -> Lease | None:
        """Read the Lease and update the observed copy."""
        try:
            found = await self._cluster.read_lease(self._empty.namespace, self._empty.name)
        except NotFoundError:
            found = None
        self._observed.see(found, self._timing.now_s())
        return found

    async def _taken(self, lease: Lease, sent_s: float) -> Lease | None:
        """Write the Lease; return None on conflict."""
        write = self._cluster.replace_lease if lease.version else self._cluster.create_lease
        try:
            taken = await write(lease)
        except (cluster_errors.ConflictError, NotFoundError):
            return None
        self._observed.see(taken, sent_s)
        return taken

    async def _free(self, lease: Lease) -> None:
        freed = replace(lease, holder="", duration_s=RELEASED_S, renewed=self._timing.written_now())
        await self._taken(freed, self._timing.now_s())

    def _deposed(self) -> StoreConflictError:
        message = "The lock expired; another member may hold it."
        return StoreConflictError(FenceReason.DEPOSED, message)
