"""The in-memory implementation of `Store`.

It runs on event loop time, which may be virtual. A member can be partitioned from the shared
backend; its registration and lock then expire as in a real store.
"""

import asyncio
from collections.abc import Callable, Set
from typing import Final, Never, Protocol, TypeAlias

from springtide.replicas.model.member import Member, ProtectionRecord
from springtide.replicas.model.values import ValueFolder, ValueKey
from springtide.replicas.store.errors import StoreUnreachableError
from springtide.replicas.store.events import (
    Confirmed,
    LockRead,
    MembersRead,
    NumbersRead,
    RecordsRead,
    StatusDamaged,
    StatusRead,
    StoreUnavailable,
    ValuesRead,
)
from springtide.replicas.store.fencing import StatusWrite
from springtide.replicas.store.memory_backend import MemoryBackend
from springtide.replicas.store.port import CONFIRM_S, LockGrant, StoreEventHandler
from springtide.replicas.store.watched_folders import WatchedFolders

BATCH_S: Final = 0.1
"""Delay for batching changes."""
KEEPALIVES_PER_TTL: Final = 3

Replicas: TypeAlias = Callable[[], int | None]
CONFIRM_AHEAD_S: Final = 5.0
_NO_STATUS: Final = StatusRead(status=None)
_NO_VALUES: Final = ValuesRead({})


class MemoryStore:
    """One member's connection to a `MemoryBackend`."""

    def __init__(
        self, site: MemoryBackend, *, replicas: Replicas | int | None = None, delay_s: float = 0.0
    ) -> None:
        self._backend = site
        self._replicas = replicas
        self._delay_s = delay_s
        self._member: Member | None = None
        self._is_partitioned = False
        self._watched = WatchedFolders()

    @property
    def is_partitioned(self) -> bool:
        """Whether this member is partitioned from the backend."""
        return self._is_partitioned

    @is_partitioned.setter
    def is_partitioned(self, is_cut: bool) -> None:
        self._is_partitioned = is_cut
        self._backend.wake()

    async def follow(self, deliver: StoreEventHandler) -> Never:
        clock, notifier = self._backend.clock, MemoryNotifier(deliver, self._watched)
        keepalive_s = self._backend.member_ttl_s / KEEPALIVES_PER_TTL
        while True:
            if self._is_unavailable:
                notifier.report_outage("The store is unreachable.")
            else:
                if self._member is not None:
                    self._backend.register(self._member)
                notifier.emit_changes(self._backend, now_s=clock.monotonic_s())
            wait_s = self._backend.next_expiry_s - clock.monotonic_s()
            await self._backend.wait_for_change(timeout_s=min(wait_s, keepalive_s))
            await asyncio.sleep(BATCH_S)

    async def join(self, member: Member) -> None:
        self._member = member
        await self._round_trip()
        self._backend.register(member)

    async def leave(self) -> None:
        member, self._member = self._member, None
        await self._round_trip()
        if member is not None:
            self._backend.remove(member)

    async def acquire(self, holder: str, *, ttl_ms: int) -> LockGrant | None:
        await self._round_trip()
        return self._backend.acquire(holder, ttl_s=ttl_ms / 1000)

    async def renew(self, token: int) -> None:
        await self._round_trip()
        self._backend.renew(token)

    async def release(self, token: int) -> None:
        await self._round_trip()
        self._backend.release(token)

    async def put_status(self, offer: StatusWrite) -> int:
        await self._round_trip()
        return self._backend.put(offer)

    async def read_status(self) -> StatusRead | StatusDamaged:
        await self._round_trip()
        return self._backend.status

    async def put_record(self, index: int, record: ProtectionRecord) -> None:
        await self._round_trip()
        self._backend.record(index, record)

    async def delete_record(self, index: int, boot: str) -> None:
        await self._round_trip()
        existing = self._backend.records.get(index)
        if existing is not None and existing.boot == boot:
            self._backend.record(index, None)

    def look_at(self, folders: Set[ValueFolder]) -> None:
        self._watched.replace(folders)
        self._backend.wake()

    async def put_value(self, key: ValueKey, text: str) -> int:
        await self._round_trip()
        return self._backend.put_value(key, text)

    async def claim_index(self, index: int) -> bool:
        await self._round_trip()
        assert self._member is not None, "a member must join before it claims an index"
        return self._backend.claim(self._member, index)

    async def set_cost(self, member: str, cost: int) -> None:
        await self._round_trip()
        self._backend.costs[member] = cost
        self._backend.wake()

    async def replicas(self) -> int | None:
        await self._round_trip()
        return self._replicas() if callable(self._replicas) else self._replicas

    @property
    def _is_unavailable(self) -> bool:
        return self.is_partitioned or self._backend.is_down

    async def _round_trip(self) -> None:
        await asyncio.sleep(self._delay_s)
        if self._is_unavailable:
            raise StoreUnreachableError("The store is unreachable.")


class StoreContents(Protocol):
    @property
    def status(self) -> StatusRead | StatusDamaged: ...

    @property
    def members(self) -> tuple[Member, ...]: ...

    @property
    def records(self) -> dict[int, ProtectionRecord]: ...

    @property
    def lock(self) -> LockRead: ...

    @property
    def numbers(self) -> dict[int, str]:
        """The holder of each claimed index."""
        ...

    def values(self, folder: ValueFolder) -> dict[str, str]: ...

    @property
    def wipes(self) -> int:
        """How many times the store has lost all data."""
        ...


class MemoryNotifier:
    """Emits deduplicated store events."""

    def __init__(self, deliver: StoreEventHandler, watched: WatchedFolders) -> None:
        self._deliver = deliver
        self._watched = watched
        self._wipes: int | None = None
        self._emitted: tuple[object, ...] = ()
        self._confirm_s = 0.0
        self._is_unavailable = False

    def report_outage(self, why: str) -> None:
        """Report an outage once. The full state is emitted again after it."""
        if not self._is_unavailable:
            self._is_unavailable, self._emitted = True, ()
            self._deliver(StoreUnavailable(why))

    def emit_changes(self, site: StoreContents, *, now_s: float) -> None:
        """Emit the changes since the last call."""
        was_unavailable, self._is_unavailable = self._is_unavailable, False
        if self._wipes not in (None, site.wipes):
            self._emitted = (_NO_STATUS, *self._emitted[1:])
            self._deliver(_NO_STATUS)
        self._wipes = site.wipes
        events = (
            site.status,
            MembersRead(site.members),
            RecordsRead(dict(site.records)),
            site.lock,
            NumbersRead(site.numbers),
            ValuesRead({folder: site.values(folder) for folder in sorted(self._watched.folders)}),
        )
        initial = (*(None,) * (len(events) - 1), _NO_VALUES)
        before = (*self._emitted, *initial[len(self._emitted) :])
        for event, emitted in zip(events, before, strict=True):
            if event != emitted:
                self._deliver(event)
        self._emitted = events
        if was_unavailable or now_s >= self._confirm_s:
            self._confirm_s = now_s + CONFIRM_S - CONFIRM_AHEAD_S
            self._deliver(Confirmed())
