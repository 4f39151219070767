"""The etcd implementation of `Store`."""

from collections.abc import Set
from types import TracebackType
from typing import Final, Never, Self

from springtide.base.clock import Rng
from springtide.edge.http import HttpConfigError
from springtide.edge.http.tls_config import files_of
from springtide.replicas.model.member import Member, ProtectionRecord
from springtide.replicas.model.values import (
    VALUES_MAX,
    ValueFolder,
    ValueKey,
    folder_full_message,
    key_problem,
    size_problem,
)
from springtide.replicas.model.workload import WorkloadIdentity
from springtide.replicas.store.errors import StoreConflictError, StoreDeniedError, StoreLimitError
from springtide.replicas.store.etcd import api
from springtide.replicas.store.etcd.api import KeyValue, TxnResponse
from springtide.replicas.store.etcd.config import EtcdConfig, EtcdTiming, validate_config
from springtide.replicas.store.etcd.gateway import EtcdGateway
from springtide.replicas.store.etcd.key_ranges import workload_ranges
from springtide.replicas.store.etcd.leases import EtcdLeases
from springtide.replicas.store.etcd.lock import EtcdLock
from springtide.replicas.store.etcd.membership import DiscoveryConfig, EtcdMembership
from springtide.replicas.store.etcd.notifier import EtcdNotifier
from springtide.replicas.store.etcd.watch_cache import EtcdWatchCache, lock_of, status_of
from springtide.replicas.store.etcd.watcher import EtcdWatcher
from springtide.replicas.store.events import StatusDamaged, StatusRead
from springtide.replicas.store.fencing import FenceReason, StatusWrite, StoredStatus, check_fence
from springtide.replicas.store.port import LockGrant, StoreEventHandler
from springtide.replicas.store.watched_folders import WatchedFolders
from springtide.replicas.wire.config.durations import parse_ms
from springtide.replicas.wire.config.member import EtcdEntry
from springtide.replicas.wire.etcd_keys import (
    KeyScope,
    folder_key,
    members_prefix,
    value_key,
    workload_keys,
)
from springtide.replicas.wire.members import read_record, write_record
from springtide.replicas.wire.status import has_object_times, write_status
from springtide.wire.origin import Origin
from springtide.wire.validation import FieldPath

_TRIES_MAX: Final = 3


class EtcdValues:
    """Application values, one key each. The last write wins."""

    def __init__(self, leases: EtcdLeases, scope: KeyScope) -> None:
        self._leases = leases
        self._scope = scope

    def key_of(self, folder: ValueFolder) -> str:
        return folder_key(self._scope, folder)

    async def put(self, key: ValueKey, text: str) -> int:
        """Write a value and return its revision. Concurrent writes may exceed VALUES_MAX."""
        problem = key_problem(key) or size_problem(key, text)
        if problem:
            raise StoreLimitError(problem)
        etcd_key = value_key(self._scope, key)
        if text and not await self._has_capacity(etcd_key, key.folder):
            raise StoreLimitError(folder_full_message(key))
        operation = api.put(etcd_key, text) if text else api.delete(etcd_key)
        return (await self._leases.run_txn(api.txn([operation]), TxnResponse)).header.revision

    async def _has_capacity(self, etcd_key: str, folder: ValueFolder) -> bool:
        txn = api.txn([api.get(etcd_key), api.count(f"{self.key_of(folder)}/")])
        existing, siblings = (await self._leases.run_txn(txn, TxnResponse)).ranges
        return bool(existing.kvs) or siblings.count < VALUES_MAX


class EtcdStore:
    """Use as an async context manager. Raises `HttpConfigError` for invalid settings."""

    def __init__(
        self,
        access: EtcdConfig,
        workload: WorkloadIdentity,
        *,
        rng: Rng,
        is_observing: bool = False,
        discovery: str = "",
    ) -> None:
        self._config = validate_config(access)
        self._rng = rng
        self._workload = workload
        scope = KeyScope(
            workload=workload,
            prefix=access.prefix,
            discovery=discovery,
            is_observing=is_observing,
        )
        self._keys = workload_keys(scope)
        self._watched = WatchedFolders()
        self._gateway = EtcdGateway(access)
        self._leases = EtcdLeases(self._gateway)
        self._values = EtcdValues(self._leases, scope)
        self._lock = EtcdLock(self._leases, self._keys.leader)
        discovery_config = DiscoveryConfig(
            workload=workload, discovery=access.discovery, type_id=access.type_id
        )
        self._membership = EtcdMembership(
            self._leases, discovery_config, ttl_s=access.pace.member_ttl_s
        )

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        fault: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        await self._gateway.close()

    @property
    def request_count(self) -> int:
        """The number of requests sent so far."""
        return self._gateway.request_count

    async def follow(self, deliver: StoreEventHandler) -> Never:
        ranges = workload_ranges(self._keys, members_prefix(self._config.discovery))
        cache = EtcdWatchCache(self._keys, ranges, self._workload)
        notifier = EtcdNotifier(cache, deliver, batch_s=self._config.pace.gather_s)
        watcher = EtcdWatcher(
            self._gateway,
            cache=cache,
            notifier=notifier,
            membership=self._membership,
            timing=self._config.pace,
            rng=self._rng,
            watched=self._watched,
            key_of=self._values.key_of,
        )
        try:
            await watcher.run()
        finally:
            notifier.close()

    async def join(self, member: Member) -> None:
        await self._membership.join(member)

    async def leave(self) -> None:
        await self._membership.leave()

    async def acquire(self, holder: str, *, ttl_ms: int) -> LockGrant | None:
        return await self._lock.acquire(holder, ttl_ms=ttl_ms)

    async def renew(self, token: int) -> None:
        await self._lock.renew(token)

    async def release(self, token: int) -> None:
        await self._lock.release(token)

    async def put_status(self, offer: StatusWrite) -> int:
        leader, existing = await self._read_lock_and_status()
        _check_write(offer, leader, existing)
        has_objects = existing is not None and has_object_times(existing.value)
        value = write_status(offer.status, has_objects=has_objects)
        status = self._keys.status
        txn = api.txn(
            [api.put(status, value)],
            compare=[
                *self._lock.held_conditions(offer.token),
                api.has_revision(status, offer.revision),
            ],
            otherwise=[api.get(self._keys.leader), api.get(status)],
        )
        response = await self._leases.run_txn(txn, TxnResponse)
        if not response.succeeded:
            _check_write(offer, *_first_two(response))
            # Token and revision match, so etcd was reset and this is a different lock.
            raise _conflict(FenceReason.DEPOSED)
        return response.header.revision

    async def read_status(self) -> StatusRead | StatusDamaged:
        return status_of((await self._read_lock_and_status())[1])

    async def put_record(self, index: int, record: ProtectionRecord) -> None:
        """Write the record without a lease, so that it outlives the member."""
        put = api.put(self._keys.record(index), write_record(record))
        await self._leases.run_txn(api.txn([put]), TxnResponse)

    async def delete_record(self, index: int, boot: str) -> None:
        key = self._keys.record(index)
        for _ in range(_TRIES_MAX):
            existing = await self._get(key)
            if existing is None or read_record(existing.value).boot != boot:
                return
            txn = api.txn([api.delete(key)], compare=[api.has_revision(key, existing.mod_revision)])
            if (await self._leases.run_txn(txn, TxnResponse)).succeeded:
                return
        raise StoreConflictError(
            FenceReason.CHANGED,
            f"The record of index {index} changed on every attempt to delete it.",
        )

    def look_at(self, folders: Set[ValueFolder]) -> None:
        self._watched.replace(folders)

    async def put_value(self, key: ValueKey, text: str) -> int:
        return await self._values.put(key, text)

    async def claim_index(self, index: int) -> bool:
        return await self._membership.claim(self._keys.claim(index))

    async def set_cost(self, member: str, cost: int) -> None:
        raise StoreDeniedError(
            f"Cannot set cost {cost} on {member}: only Kubernetes pods have a deletion cost."
        )

    async def replicas(self) -> int | None:
        return None

    async def _read_lock_and_status(self) -> tuple[KeyValue | None, KeyValue | None]:
        txn = api.txn([api.get(self._keys.leader), api.get(self._keys.status)])
        return _first_two(await self._leases.run_txn(txn, TxnResponse))

    async def _get(self, key: str) -> KeyValue | None:
        response = await self._leases.run_txn(api.txn([api.get(key)]), TxnResponse)
        return _first(response, 0)


def _first_two(response: TxnResponse) -> tuple[KeyValue | None, KeyValue | None]:
    return _first(response, 0), _first(response, 1)


def _first(response: TxnResponse, index: int) -> KeyValue | None:
    return next(iter(response.ranges[index].kvs), None)


def _check_write(write: StatusWrite, leader: KeyValue | None, existing: KeyValue | None) -> None:
    current = status_of(existing)
    status = current.status if isinstance(current, StatusRead) else None
    stored = StoredStatus(token=lock_of(leader).token, revision=current.revision, status=status)
    reason = check_fence(stored, write)
    if reason is not None:
        raise _conflict(reason)


def _conflict(reason: FenceReason) -> StoreConflictError:
    return StoreConflictError(reason, f"The status was not written ({reason}).")


def etcd_store(
    entry: EtcdEntry,
    workload: WorkloadIdentity,
    *,
    origin: Origin,
    rng: Rng,
    is_observing: bool = False,
    path: FieldPath = ("store", "etcd"),
) -> EtcdStore:
    """Create a store from a configuration section; raises `InvalidDocumentError`."""

    def seconds(text: str, field: str) -> float:
        return parse_ms(text, origin, (*path, field)) / 1000

    is_plaintext = all(endpoint.startswith("http:") for endpoint in entry.endpoints)
    config = EtcdConfig(
        endpoints=entry.endpoints,
        prefix=entry.prefix,
        discovery=entry.discovery,
        type_id=entry.type_id,
        user=entry.user,
        password_file=entry.password_file,
        tls=None if is_plaintext else files_of(entry.tls),
        timeout_s=seconds(entry.timeout, "timeout"),
        pace=EtcdTiming(
            member_ttl_s=seconds(entry.member_ttl, "memberTtl"),
            confirm_s=seconds(entry.confirm_interval, "confirmInterval"),
        ),
    )
    try:
        return EtcdStore(config, workload, rng=rng, is_observing=is_observing)
    except HttpConfigError as error:
        raise origin.error((*path, error.field), error.reason) from error
