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
    ends_s: float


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
        self._numbers: dict[str, int] = {}
        self._values: dict[ValueFolder, dict[str, str]] = {}
        self._waiting: list[asyncio.Event] = []

    @property
    def is_down(self) -> bool:
        """Whether the backend is unreachable for all members."""
        return self._is_down

    @is_down.setter
    def is_down(self, is_down: bool) -> None:
        self._is_down = is_down
        self.wake()

    @property
    def next_end_s(self) -> float:
        """The next expiry of a registration or the lock."""
        now_s = self.clock.monotonic_s()
        ends_s = [each for _, each in self._members.values()]
        if self._lock is not None:
            ends_s.append(self._lock.ends_s)
        return min((each for each in ends_s if each > now_s), default=now_s + self.member_ttl_s)

    def wake(self) -> None:
        """Wake all callers of `changed`."""
        for each in self._waiting:
            each.set()

    async def changed(self, *, timeout_s: float) -> None:
        """Wait for a change or the timeout."""
        woken = asyncio.Event()
        self._waiting.append(woken)
        try:
            async with asyncio.timeout(timeout_s):
                await woken.wait()
        except TimeoutError:
            pass
        finally:
            self._waiting.remove(woken)

    @property
    def lock(self) -> LockRead:
        lock = self._lock
        if lock is None or self.clock.monotonic_s() >= lock.ends_s:
            return LockRead(ABSENT)
        return LockRead(lock.token, lock.holder)

    @property
    def members(self) -> tuple[Member, ...]:
        now_s = self.clock.monotonic_s()
        living = [each for each, ends_s in self._members.values() if now_s < ends_s]
        found = [
            msgspec.structs.replace(each, deletion_cost=self.costs.get(each.name, 0))
            for each in living
        ]
        return tuple(sorted(found, key=lambda each: (each.id, each.name)))

    def enter(self, member: Member) -> None:
        """Register a member or renew its lease."""
        before = self._members.get(member.name)
        if before is None or self.clock.monotonic_s() >= before[1]:
            # A claimed index expires with the lease.
            self._numbers.pop(member.name, None)
        self._members[member.name] = (member, self.clock.monotonic_s() + self.member_ttl_s)
        if before is None or before[0] != member:
            self._changed()

    def remove(self, member: Member) -> None:
        """Deregister the member if its boot matches."""
        before = self._members.get(member.name)
        if before is not None and before[0].boot == member.boot:
            del self._members[member.name]
            self._changed()

    @property
    def numbers(self) -> dict[int, str]:
        """The holder of each claimed index."""
        living = {each.name for each in self.members}
        held = sorted((index, name) for name, index in self._numbers.items() if name in living)
        return dict(held)

    def claim(self, member: Member, index: int) -> bool:
        """Claim an index; return False if another member holds it."""
        if self.numbers.get(index, member.name) != member.name:
            return False
        self.enter(member)
        if self._numbers.get(member.name) != index:
            self._numbers[member.name] = index
            self._changed()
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
        return self._changed()

    def take(self, holder: str, *, ttl_s: float) -> LockGrant | None:
        """Acquire the lock if it is free."""
        if self.lock.token != ABSENT:
            return None
        token = self._changed()
        self._lock = _Lock(token=token, holder=holder, ttl_s=ttl_s, ends_s=self._ends(ttl_s))
        return LockGrant(token)

    def renew(self, token: int) -> None:
        lock = self._lock
        if lock is None or self.lock.token != token:
            raise StoreConflictError(
                FenceReason.DEPOSED, "The lock expired; another member may hold it."
            )
        self._lock = msgspec.structs.replace(lock, ends_s=self._ends(lock.ttl_s))

    def release(self, token: int) -> None:
        if self.lock.token == token:
            self._lock = None
            self._changed()

    def put(self, offer: StatusWrite) -> int:
        """Write the status, subject to fencing."""
        found = self.status
        status = found.status if isinstance(found, StatusRead) else None
        stored = StoredStatus(token=self.lock.token, revision=found.revision, status=status)
        reason = check_fence(stored, offer)
        if reason is not None:
            raise StoreConflictError(reason, f"The status was not written ({reason}).")
        self.status = StatusRead(status=offer.status, revision=self._changed())
        return self.revision

    def replace(self, status: ScalingStatus | None) -> None:
        """Overwrite or delete the status, bypassing fencing."""
        revision = self._changed()
        self.status = StatusRead(status=status, revision=revision if status else ABSENT)

    def damage(self, why: str) -> None:
        """Simulate an undecodable status."""
        self.status = StatusDamaged(why=why, revision=self._changed())

    def record(self, index: int, record: ProtectionRecord | None) -> None:
        """Write or delete a record."""
        if record is None:
            self.records.pop(index, None)
        else:
            self.records[index] = record
        self._changed()

    def wipe(self) -> None:
        """Simulate the loss of all data."""
        self.status = StatusRead(status=None)
        self.records = {}
        self._lock = None
        self._members = {}
        self._numbers = {}
        self._values = {}
        self.revision = 0
        self.wipes += 1
        self.wake()

    def _changed(self) -> int:
        self.revision += 1
        self.wake()
        return self.revision

    def _ends(self, ttl_s: float) -> float:
        return self.clock.monotonic_s() + ttl_s
