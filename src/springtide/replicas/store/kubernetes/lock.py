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
    def expires_s(self) -> float:
        return self.renewed_s + self.ttl_s

    def matches(self, lease: Lease | None) -> bool:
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
        observed: ObservedLease,
        timing: KubernetesStoreTiming,
    ) -> None:
        self._cluster = cluster
        self._empty = lease
        self._fence = fence
        self._observed = observed
        self._timing = timing
        self._token_max = 0
        self._held: _HeldLease | None = None

    async def acquire(self, holder: str, *, ttl_ms: int) -> LockGrant | None:
        current = await self.read()
        if not self._observed.is_free(self._timing.now_s()):
            return None
        token = 1 + max(token_of(current), await self._fence.token(), self._token_max)
        sent_s, now = self._timing.now_s(), self._timing.lease_timestamp()
        desired = replace(
            current or self._empty,
            holder=holder,
            duration_s=math.ceil(ttl_ms / 1000),
            acquired=now,
            renewed=now,
            transitions=token,
        )
        lease = await self._try_write(desired, sent_s)
        if lease is None:
            return None
        self._token_max = token
        if not await self._fence.claim(token):
            # Another leader came and went since the fence was read.
            await self._release_lease(lease)
            return None
        self._held = _HeldLease(lease=lease, ttl_s=ttl_ms / 1000, renewed_s=sent_s)
        return LockGrant(token)

    async def renew(self, token: int) -> None:
        held = self._require_held(token)
        for _ in range(TRIES_MAX):
            sent_s = self._timing.now_s()
            try:
                lease = await self._cluster.replace_lease(
                    replace(held.lease, renewed=self._timing.lease_timestamp())
                )
            except cluster_errors.ConflictError, NotFoundError:
                held = replace(held, lease=await self._reread(held))
                continue
            self._observed.observe(lease, sent_s)
            self._held = replace(held, lease=lease, renewed_s=sent_s)
            return
        raise self._lock_lost_error()

    async def release(self, token: int) -> None:
        held, self._held = self._held, None
        if held is None or held.token != token:
            return
        lease = await self.read()
        if lease is not None and held.matches(lease):
            await self._release_lease(lease)

    async def check(self, token: int) -> None:
        """Raise StoreConflictError unless `token` is current; ABSENT matches a free lock."""
        held = self._held if self._held and self._held.token == token else None
        if held is not None:
            self._require_held(token)
        lease = await self.read()
        is_free = self._observed.is_free(self._timing.now_s())
        current_token = ABSENT if is_free else token_of(lease)
        if current_token != token or (held is not None and not held.matches(lease)):
            raise self._lock_lost_error()

    def _require_held(self, token: int) -> _HeldLease:
        held = self._held
        if held is None or held.token != token or self._timing.now_s() >= held.expires_s:
            raise self._lock_lost_error()
        return held

    async def _reread(self, held: _HeldLease) -> Lease:
        """Reread the Lease, or raise if it was lost."""
        lease = await self.read()
        if lease is None or not held.matches(lease):
            self._held = None
            raise self._lock_lost_error()
        return lease

    async def read(self) -> Lease | None:
        """Read the Lease and update the observed copy."""
        try:
            lease = await self._cluster.read_lease(self._empty.namespace, self._empty.name)
        except NotFoundError:
            lease = None
        self._observed.observe(lease, self._timing.now_s())
        return lease

    async def _try_write(self, lease: Lease, sent_s: float) -> Lease | None:
        """Write the Lease; return None on conflict."""
        write = self._cluster.replace_lease if lease.version else self._cluster.create_lease
        try:
            written = await write(lease)
        except cluster_errors.ConflictError, NotFoundError:
            return None
        self._observed.observe(written, sent_s)
        return written

    async def _release_lease(self, lease: Lease) -> None:
        released = replace(
            lease, holder="", duration_s=RELEASED_S, renewed=self._timing.lease_timestamp()
        )
        await self._try_write(released, self._timing.now_s())

    def _lock_lost_error(self) -> StoreConflictError:
        message = "The lock expired; another member may hold it."
        return StoreConflictError(FenceReason.DEPOSED, message)
