"""Shared state of the in-memory store, with expiry and fault injection."""

import asyncio
from typing import Final

import msgspec

from springtide.base.clock import Clock
from springtide.replicas.model.member import Member, ProtectionRecord
from springtide.replicas.model.status import ScalingStatus
from springtide.replicas.model.values import (
    VALUES_MAX,
    ValueFolder,
    ValueKey,
    folder_full_message,
    key_problem,
    limit_values,
    size_problem,
)
from springtide.replicas.store.errors import StoreConflictError, StoreLimitError
from springtide.replicas.store.events import ABSENT, LockRead, StatusDamaged, StatusRead
from springtide.replicas.store.fencing import FenceReason, StatusWrite, StoredStatus, check_fence
from springtide.replicas.store.port import LockGrant

MEMBER_TTL_S: Final = 15.0


class _Lock(msgspec.Struct, frozen=True, kw_only=True):
    token: int
    holder: str
    ttl_s: float
    expires_s: float


class MemoryBackend:
    def __init__(self, clock: Clock, *, member_ttl_s: float = MEMBER_TTL_S) -> None:
        self.clock = clock
        self.member_ttl_s = member_ttl_s
        self.revision = 0
        self.wipes = 0
        self.status: StatusRead | StatusDamaged = StatusRead(status=None)
        self.records: dict[int, ProtectionRecord] = {}
        self.costs: dict[str, int] = {}
        self._is_down = False
        self._lock: _Lock | None = None
        self._members: dict[str, tuple[Member, float]] = {}
        self._indexes: dict[str, int] = {}
        self._values: dict[ValueFolder, dict[str, str]] = {}
        self._waiters: list[asyncio.Event] = []

    @property
    def is_down(self) -> bool:
        """Whether the backend is unreachable for all members."""
        return self._is_down

    @is_down.setter
    def is_down(self, is_down: bool) -> None:
        self._is_down = is_down
        self.wake()

    @property
    def next_expiry_s(self) -> float:
        """The next expiry of a registration or the lock."""
        now_s = self.clock.monotonic_s()
        expiries_s = [expires_s for _, expires_s in self._members.values()]
        if self._lock is not None:
            expiries_s.append(self._lock.expires_s)
        return min(
            (expires_s for expires_s in expiries_s if expires_s > now_s),
            default=now_s + self.member_ttl_s,
        )

    def wake(self) -> None:
        """Wake all callers of `wait_for_change`."""
        for waiter in self._waiters:
            waiter.set()

    async def wait_for_change(self, *, timeout_s: float) -> None:
        """Wait for a change or the timeout."""
        waiter = asyncio.Event()
        self._waiters.append(waiter)
        try:
            async with asyncio.timeout(timeout_s):
                await waiter.wait()
        except TimeoutError:
            pass
        finally:
            self._waiters.remove(waiter)

    @property
    def lock(self) -> LockRead:
        lock = self._lock
        if lock is None or self.clock.monotonic_s() >= lock.expires_s:
            return LockRead(ABSENT)
        return LockRead(lock.token, lock.holder)

    @property
    def members(self) -> tuple[Member, ...]:
        now_s = self.clock.monotonic_s()
        live = [member for member, expires_s in self._members.values() if now_s < expires_s]
        members = [
            msgspec.structs.replace(member, deletion_cost=self.costs.get(member.name, 0))
            for member in live
        ]
        return tuple(sorted(members, key=lambda member: (member.id, member.name)))

    def register(self, member: Member) -> None:
        """Register a member or renew its lease."""
        before = self._members.get(member.name)
        if before is None or self.clock.monotonic_s() >= before[1]:
            # A claimed index expires with the lease.
            self._indexes.pop(member.name, None)
        self._members[member.name] = (member, self.clock.monotonic_s() + self.member_ttl_s)
        if before is None or before[0] != member:
            self._next_revision()

    def remove(self, member: Member) -> None:
        """Deregister the member if its boot matches."""
        before = self._members.get(member.name)
        if before is not None and before[0].boot == member.boot:
            del self._members[member.name]
            self._next_revision()

    @property
    def numbers(self) -> dict[int, str]:
        """The holder of each claimed index."""
        live = {member.name for member in self.members}
        claims = sorted((index, name) for name, index in self._indexes.items() if name in live)
        return dict(claims)

    def claim(self, member: Member, index: int) -> bool:
        """Claim an index; return False if another member holds it."""
        if self.numbers.get(index, member.name) != member.name:
            return False
        self.register(member)
        if self._indexes.get(member.name) != index:
            self._indexes[member.name] = index
            self._next_revision()
        return True

    def values(self, folder: ValueFolder) -> dict[str, str]:
        return limit_values(self._values.get(folder, {}))

    def put_value(self, key: ValueKey, text: str) -> int:
        """Write a value, or delete it if `text` is empty."""
        values = self._values.setdefault(key.folder, {})
        why = key_problem(key) or size_problem(key, text)
        if not why and text and key.subkey not in values and len(values) >= VALUES_MAX:
            why = folder_full_message(key)
        if why:
            raise StoreLimitError(why)
        if text:
            values[key.subkey] = text
        else:
            values.pop(key.subkey, None)
        return self._next_revision()

    def acquire(self, holder: str, *, ttl_s: float) -> LockGrant | None:
        """Acquire the lock if it is free."""
        if self.lock.token != ABSENT:
            return None
        token = self._next_revision()
        self._lock = _Lock(token=token, holder=holder, ttl_s=ttl_s, expires_s=self._expiry_s(ttl_s))
        return LockGrant(token)

    def renew(self, token: int) -> None:
        lock = self._lock
        if lock is None or self.lock.token != token:
            raise StoreConflictError(
                FenceReason.DEPOSED, "The lock expired; another member may hold it."
            )
        self._lock = msgspec.structs.replace(lock, expires_s=self._expiry_s(lock.ttl_s))

    def release(self, token: int) -> None:
        if self.lock.token == token:
            self._lock = None
            self._next_revision()

    def put(self, offer: StatusWrite) -> int:
        """Write the status, subject to fencing."""
        current = self.status
        status = current.status if isinstance(current, StatusRead) else None
        stored = StoredStatus(token=self.lock.token, revision=current.revision, status=status)
        reason = check_fence(stored, offer)
        if reason is not None:
            raise StoreConflictError(reason, f"The status was not written ({reason}).")
        self.status = StatusRead(status=offer.status, revision=self._next_revision())
        return self.revision

    def replace(self, status: ScalingStatus | None) -> None:
        """Overwrite or delete the status, bypassing fencing."""
        revision = self._next_revision()
        self.status = StatusRead(status=status, revision=revision if status else ABSENT)

    def damage(self, why: str) -> None:
        """Simulate an undecodable status."""
        self.status = StatusDamaged(why=why, revision=self._next_revision())

    def record(self, index: int, record: ProtectionRecord | None) -> None:
        """Write or delete a record."""
        if record is None:
            self.records.pop(index, None)
        else:
            self.records[index] = record
        self._next_revision()

    def wipe(self) -> None:
        """Simulate the loss of all data."""
        self.status = StatusRead(status=None)
        self.records = {}
        self._lock = None
        self._members = {}
        self._indexes = {}
        self._values = {}
        self.revision = 0
        self.wipes += 1
        self.wake()

    def _next_revision(self) -> int:
        self.revision += 1
        self.wake()
        return self.revision

    def _expiry_s(self, ttl_s: float) -> float:
        return self.clock.monotonic_s() + ttl_s
