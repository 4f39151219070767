"""Leader lock: a create-only key attached to its own lease."""

from typing import Final

from springtide.replicas.store.errors import StoreConflictError
from springtide.replicas.store.etcd import api
from springtide.replicas.store.etcd.api import Fields, TxnResponse
from springtide.replicas.store.etcd.leases import EtcdLeases
from springtide.replicas.store.fencing import FenceReason
from springtide.replicas.store.port import LockGrant

_S_MS: Final = 1000


class EtcdLock:
    """The fencing token is the revision at which the key was created."""

    def __init__(self, leases: EtcdLeases, key: str) -> None:
        self._leases = leases
        self._key = key
        self._lease_by_token: dict[int, int] = {}
        self._ttl_s = 0.0

    def held_conditions(self, token: int) -> list[Fields]:
        """Return the transaction conditions under which `token` holds the lock.

        The lease is compared too, because revisions repeat after etcd is reset.
        """
        same_revision = api.has_revision(self._key, token)
        lease = self._lease_by_token.get(token)
        return (
            [same_revision] if lease is None else [same_revision, api.has_lease(self._key, lease)]
        )

    async def acquire(self, holder: str, *, ttl_ms: int) -> LockGrant | None:
        self._ttl_s = ttl_ms / _S_MS
        lease = await self._leases.grant(self._ttl_s)
        put = api.put(self._key, holder, lease=lease)
        txn = api.txn([put], compare=[api.is_absent(self._key)])
        response = await self._leases.run_txn(txn, TxnResponse)
        if not response.succeeded:
            await self._leases.revoke(lease)
            return None
        token = response.header.revision
        self._lease_by_token = {token: lease}
        return LockGrant(token)

    async def renew(self, token: int) -> None:
        """Renew the lease and verify the key, which may have been deleted meanwhile."""
        await self._leases.with_failover(lambda: self._renew(token), ttl_s=self._ttl_s)

    async def _renew(self, token: int) -> None:
        lease = self._lease_by_token.get(token)
        if lease is None or not await self._leases.keep_alive(lease):
            raise _lock_lost_error()
        txn = api.txn([], compare=self.held_conditions(token))
        if not (await self._leases.run_txn(txn, TxnResponse)).succeeded:
            raise _lock_lost_error()

    async def release(self, token: int) -> None:
        """Delete the key if `token` still holds it, and revoke the lease."""
        txn = api.txn([api.delete(self._key)], compare=self.held_conditions(token))
        await self._leases.run_txn(txn, TxnResponse)
        lease = self._lease_by_token.pop(token, None)
        if lease is not None:
            await self._leases.revoke(lease)


def _lock_lost_error() -> StoreConflictError:
    return StoreConflictError(FenceReason.DEPOSED, "The lock expired; another member may hold it.")
