"""The `Store` interface."""

from collections.abc import Callable, Set
from typing import Final, Never, Protocol, TypeAlias, runtime_checkable

import msgspec

from springtide.replicas.model.member import Member, ProtectionRecord
from springtide.replicas.model.values import ValueFolder, ValueKey
from springtide.replicas.store.events import StatusDamaged, StatusRead, StoreEvent
from springtide.replicas.store.fencing import StatusWrite

StoreEventHandler: TypeAlias = Callable[[StoreEvent], None]
"""Receives store events; must not block."""


class LockGrant(msgspec.Struct, frozen=True, gc=False):
    """An acquired lock. Later holders get higher tokens."""

    token: int


class Store(Protocol):
    """One member's access to its workload's status, lock, members, records and values.

    Methods return once the operation is complete, or raise StoreFault without retrying.
    """

    async def follow(self, deliver: StoreEventHandler) -> Never:
        """Emit the current state and then changes until cancelled; errors become events.

        Also keeps the joined member registered, restoring it after a loss, and emits `Confirmed` at
        least every CONFIRM_S.
        """
        ...

    async def join(self, member: Member) -> None:
        """Register or update this member; an unchanged member is not written.

        After a failure, it is registered as soon as the store recovers.
        """
        ...

    async def leave(self) -> None:
        """Deregister this member."""
        ...

    async def acquire(self, holder: str, *, ttl_ms: int) -> LockGrant | None:
        """Acquire the lock, or return None if it is held."""
        ...

    async def renew(self, token: int) -> None:
        """Renew the lock, or raise StoreConflictError if it was lost."""
        ...

    async def release(self, token: int) -> None:
        """Release the lock if `token` still holds it."""
        ...

    async def put_status(self, offer: StatusWrite) -> int:
        """Write the status and return its revision; raise StoreConflictError if fenced off."""
        ...

    async def read_status(self) -> StatusRead | StatusDamaged:
        """Read the status with strong consistency."""
        ...

    async def put_record(self, index: int, record: ProtectionRecord) -> None:
        """Write a protection record, which outlives the member."""
        ...

    async def delete_record(self, index: int, boot: str) -> None:
        """Delete the record only if it belongs to `boot`."""
        ...

    def look_at(self, folders: Set[ValueFolder]) -> None:
        """Set the watched folders; raise StoreDeniedError for an unsupported one."""
        ...

    async def put_value(self, key: ValueKey, text: str) -> int:
        """Write a value, or delete it if `text` is empty; return the revision.

        Raises StoreLimitError for an invalid key or an exceeded limit.
        """
        ...

    async def claim_index(self, index: int) -> bool:
        """Claim an index for the joined member's lifetime; return False if it is taken.

        Raises StoreDeniedError if the store has no per-member leases.
        """
        ...

    async def set_cost(self, member: str, cost: int) -> None:
        """Set a pod's deletion cost; raise StoreDeniedError if members are not pods."""
        ...

    async def replicas(self) -> int | None:
        """Return the replica count that the workload is set to, or None if it is unknown."""
        ...


@runtime_checkable
class AutoscalerReader(Protocol):
    """What a store inside a cluster offers besides."""

    async def autoscaler_minimum(self) -> int:
        """Return `minReplicas` of the HPA that has the workload's name, or 0 if it is unknown."""
        ...


CONFIRM_S: Final = 20.0
MEMBERS_S_MIN: Final = 0.1
"""Delay for batching member changes."""
