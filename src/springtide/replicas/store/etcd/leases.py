"""Lease and transaction calls."""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from math import ceil
from typing import Final

import msgspec

from springtide.replicas.store.etcd.api import Fields, KeepAliveResponse, LeaseResponse
from springtide.replicas.store.etcd.errors import LeaseExpiredError
from springtide.replicas.store.etcd.gateway import EtcdGateway

TXN: Final = "/v3/kv/txn"
_FAILOVER_PARTS: Final = 9
"""A renewal may take a third of the TTL; the first endpoint gets a third of that."""


class _Revoked(msgspec.Struct, frozen=True):
    """The empty response to a revocation."""


class EtcdLeases:
    def __init__(self, gateway: EtcdGateway) -> None:
        self._gateway = gateway

    async def run_txn[T](self, txn: Fields, response_type: type[T]) -> T:
        return await self._gateway.request(TXN, txn, response_type)

    async def grant(self, ttl_s: float) -> int:
        """Return a new lease ID. etcd uses whole seconds and may grant a longer TTL."""
        fields = {"TTL": str(ceil(ttl_s))}
        return (await self._gateway.request("/v3/lease/grant", fields, LeaseResponse)).id

    async def keep_alive(self, lease: int) -> bool:
        """Send a keepalive; return False if the lease has expired."""
        try:
            response = await self._gateway.request(
                "/v3/lease/keepalive", {"ID": str(lease)}, KeepAliveResponse
            )
        except LeaseExpiredError:
            return False
        return response.result.ttl_s > 0

    async def with_failover[T](self, renew: Callable[[], Awaitable[T]], *, ttl_s: float) -> T:
        """Run a renewal so that one hung endpoint does not cost the lease."""
        return await self._gateway.with_failover(renew, after_s=ttl_s / _FAILOVER_PARTS)

    async def revoke(self, lease: int) -> None:
        with suppress(LeaseExpiredError):
            await self._gateway.request("/v3/lease/revoke", {"ID": str(lease)}, _Revoked)
