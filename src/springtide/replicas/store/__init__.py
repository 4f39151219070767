"""Coordination store of a workload: status, leader lock, members and protection records.

`Store` is the interface, implemented by `etcd`, `kubernetes` and, for tests and single-process
services, `memory`.
"""

from springtide.replicas.store.errors import (
    StoreConflictError,
    StoreDataError,
    StoreDeniedError,
    StoreFault,
    StoreLimitError,
    StoreUnreachableError,
)
from springtide.replicas.store.events import (
    ABSENT,
    Confirmed,
    LockRead,
    MembersRead,
    NumbersRead,
    RecordsRead,
    StatusDamaged,
    StatusRead,
    StoreEvent,
    StoreUnavailable,
    ValuesRead,
)
from springtide.replicas.store.fencing import FenceReason, StatusWrite, StoredStatus, check_fence
from springtide.replicas.store.memory import MemoryStore
from springtide.replicas.store.memory_backend import MemoryBackend
from springtide.replicas.store.port import (
    CONFIRM_S,
    MEMBERS_S_MIN,
    LockGrant,
    Store,
    StoreEventHandler,
)

__all__ = [
    "ABSENT",
    "CONFIRM_S",
    "MEMBERS_S_MIN",
    "Confirmed",
    "FenceReason",
    "LockGrant",
    "LockRead",
    "MembersRead",
    "MemoryBackend",
    "MemoryStore",
    "NumbersRead",
    "RecordsRead",
    "StatusDamaged",
    "StatusRead",
    "StatusWrite",
    "Store",
    "StoreConflictError",
    "StoreDataError",
    "StoreDeniedError",
    "StoreEvent",
    "StoreEventHandler",
    "StoreFault",
    "StoreLimitError",
    "StoreUnavailable",
    "StoreUnreachableError",
    "StoredStatus",
    "ValuesRead",
    "check_fence",
]
