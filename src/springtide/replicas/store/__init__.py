"""Where members meet: a status that one of them writes, a lock, who lives, and who may hold state.

`Store` is the port. `MemoryStore` keeps all of it in one process, for tests and for services of one process;
the package `etcd` keeps it there.
"""

from springtide.replicas.store.errors import (
    StoreConflictError,
    StoreDataError,
    StoreDeniedError,
    StoreError,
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
    "StoreError",
    "StoreEvent",
    "StoreEventHandler",
    "StoreLimitError",
    "StoreUnavailable",
    "StoreUnreachableError",
    "StoredStatus",
    "ValuesRead",
    "check_fence",
]
