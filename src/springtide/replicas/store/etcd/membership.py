"""Registration of this member. All its keys are attached to one lease."""

import asyncio
from contextlib import suppress
from typing import Final, Never

import msgspec

from springtide.replicas.model.member import Member
from springtide.replicas.model.workload import WorkloadIdentity
from springtide.replicas.store.errors import (
    StoreDataError,
    StoreDeniedError,
    StoreFault,
    StoreUnreachableError,
)
from springtide.replicas.store.etcd import api
from springtide.replicas.store.etcd.api import TxnResponse
from springtide.replicas.store.etcd.errors import LeaseExpiredError
from springtide.replicas.store.etcd.leases import EtcdLeases
from springtide.replicas.store.etcd.watch_cache import EtcdWatchCache
from springtide.replicas.wire.etcd_keys import member_keys, members_prefix
from springtide.replicas.wire.members import read_environment, write_member

KEEPALIVES_PER_TTL: Final = 3
_TRIES_MAX: Final = 3


class DiscoveryConfig(msgspec.Struct, frozen=True, kw_only=True):
    """The registration prefix and the fields that all members of a workload share."""

    workload: WorkloadIdentity
    discovery: str
    type_id: int


class EtcdMembership:
    def __init__(self, leases: EtcdLeases, config: DiscoveryConfig, *, ttl_s: float) -> None:
        self._leases = leases
        self._config = config
        self._ttl_s = ttl_s
        self._member: Member | None = None
        self._written: dict[str, bytes] = {}
        self._written_revision = 0
        self._lease = 0
        self._environment_folder: str | None = None
        self._write_lock = asyncio.Lock()
        self._is_lost = asyncio.Event()

    async def join(self, member: Member) -> None:
        """Write the member's changed keys. After a failure, `keep_alive` retries."""
        self._member = member
        await self._write()

    async def leave(self) -> None:
        """Revoke the lease. Keys rewritten by a later boot are unaffected."""
        self._member = None
        async with self._write_lock:
            lease, self._lease, self._written = self._lease, 0, {}
            if lease:
                await self._leases.revoke(lease)

    async def claim(self, key: str) -> bool:
        """Attach a key to this member's lease; return False if another member holds it."""
        assert self._member is not None, "a member must join before it claims an index"
        own_name = self._member.name
        await self._write()
        lease = self._lease
        if not lease:
            raise StoreUnreachableError("This member's lease expired; it will register again.")
        put = api.put(key, own_name, lease=lease)
        txn = api.txn([put], compare=[api.is_absent(key)], otherwise=[api.get(key)])
        try:
            response = await self._leases.run_txn(txn, TxnResponse)
            if response.succeeded:
                return True
            (existing,) = response.ranges[0].kvs
            return existing.value == own_name.encode() and await self._reattach(key, put, existing)
        except LeaseExpiredError as error:
            self._forget(lease)
            raise StoreUnreachableError(
                "This member's lease expired; it will register again."
            ) from error

    async def _reattach(self, key: str, put: api.Fields, existing: api.KeyValue) -> bool:
        """Move a key that this member already holds to its current lease."""
        txn = api.txn([put], compare=[api.has_revision(key, existing.mod_revision)])
        return (await self._leases.run_txn(txn, TxnResponse)).succeeded

    def on_data_loss(self) -> None:
        """Register again, because etcd lost its data."""
        self._lease, self._written = 0, {}
        self._is_lost.set()

    def check_keys(self, cache: EtcdWatchCache) -> None:
        """Register again if one of this member's keys was deleted."""
        if any(cache.was_deleted(key, self._written_revision) for key in self._written):
            self._written = {}
            self._is_lost.set()

    async def keep_alive(self) -> Never:
        """Renew the lease until cancelled, and register again if it expires."""
        while True:
            self._is_lost.clear()
            # `join` has already raised these errors; they must not end the watch.
            with suppress(StoreDeniedError, StoreDataError):
                await self._renew()
            with suppress(TimeoutError):
                async with asyncio.timeout(self._ttl_s / KEEPALIVES_PER_TTL):
                    await self._is_lost.wait()

    async def _renew(self) -> None:
        if self._member is None:
            return
        lease = self._lease
        if lease and not await self._leases.with_failover(
            lambda: self._leases.keep_alive(lease), ttl_s=self._ttl_s
        ):
            self._forget(lease)
        await self._write()

    async def _write(self) -> None:
        async with self._write_lock:
            for _ in range(_TRIES_MAX):
                try:
                    if await self._try_write():
                        return
                except LeaseExpiredError:
                    self._forget(self._lease)
        raise StoreUnreachableError(
            "This member could not register: its lease or its keys changed on every attempt."
        )

    async def _try_write(self) -> bool:
        """Write the keys that changed; return False after a concurrent write to them."""
        member = self._member
        if member is None or (self._lease and self._documents(member) == self._written):
            return True
        compare = await self._choose_keys(member)
        documents = self._documents(member)
        lease = self._lease = self._lease or await self._leases.grant(self._ttl_s)
        puts = [
            api.put(key, value, lease=lease)
            for key, value in documents.items()
            if self._written.get(key) != value
        ]
        deletes = [api.delete(key) for key in self._written if key not in documents]
        try:
            response = await self._leases.run_txn(
                api.txn([*puts, *deletes], compare=compare), TxnResponse
            )
        except StoreFault:
            # The outcome is unknown, so rewrite every key next time.
            self._written = {}
            raise
        if not response.succeeded:
            return False
        # If the lease expired meanwhile, these keys are gone too.
        self._written_revision = response.header.revision
        self._written = documents if lease == self._lease else {}
        return True

    async def _choose_keys(self, member: Member) -> list[api.Fields]:
        """Use a subfolder if another environment holds the usual keys; return the write's conditions."""
        if self._environment_folder is not None:
            return []
        environment, prefix = (
            self._config.workload.environment,
            members_prefix(self._config.discovery),
        )
        default_key, environment_key = (
            next(key for key in self._keys(member, folder) if key.startswith(prefix))
            for folder in (None, environment)
        )
        txn = api.txn([api.get(default_key), api.get(environment_key)])
        existing, previous_run = (await self._leases.run_txn(txn, TxnResponse)).ranges
        if previous_run.kvs or any(
            read_environment(kv.value) not in {None, environment} for kv in existing.kvs
        ):
            self._environment_folder, self._written = environment, {}
            return []
        return [api.has_revision(default_key, existing.kvs[0].mod_revision if existing.kvs else 0)]

    def _forget(self, lease: int) -> None:
        if lease == self._lease:
            self._lease, self._written = 0, {}

    def _documents(self, member: Member) -> dict[str, bytes]:
        config = self._config
        value = write_member(member, config.workload, type_id=config.type_id)
        return dict.fromkeys(self._keys(member, self._environment_folder), value)

    def _keys(self, member: Member, environment: str | None) -> list[str]:
        config = self._config
        return member_keys(
            config.discovery,
            name=member.name,
            id=member.id,
            type_id=config.type_id,
            type_name=member.service,
            environment=environment,
        )
