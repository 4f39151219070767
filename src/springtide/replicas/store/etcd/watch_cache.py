"""Local cache of a workload's keys.

Reads and watch events share one code path, so both skip undecodable members and ignore data older
than the cache.
"""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from enum import Enum, auto

import msgspec

from springtide.replicas.model.member import Member, ProtectionRecord
from springtide.replicas.model.values import ValueFolder, limit_values
from springtide.replicas.model.workload import WorkloadIdentity
from springtide.replicas.store.etcd.api import DELETE, KeyEvent, KeyValue, RangeResponse
from springtide.replicas.store.etcd.key_ranges import KeyRange, folder_ranges
from springtide.replicas.store.events import (
    ABSENT,
    LockRead,
    MembersRead,
    NumbersRead,
    RecordsRead,
    StatusDamaged,
    StatusRead,
    ValuesRead,
)
from springtide.replicas.wire.etcd_keys import WorkloadKeys
from springtide.replicas.wire.members import read_environment, read_member, read_record
from springtide.replicas.wire.status import read_status
from springtide.wire.errors import MalformedObjectError


class CacheSection(Enum):
    """Sections of the cache, in notification order."""

    STATUS = auto()
    MEMBERS = auto()
    RECORDS = auto()
    LOCK = auto()
    NUMBERS = auto()
    VALUES = auto()


class RangeSnapshot(msgspec.Struct, frozen=True, kw_only=True):
    """A read of all ranges at one revision, each limited to keys newer than its `since`."""

    revision: int
    found: tuple[RangeResponse, ...]
    since: tuple[int, ...]


class EtcdWatchCache:
    def __init__(
        self,
        keys: WorkloadKeys,
        looked_at: tuple[KeyRange, ...],
        workload: WorkloadIdentity | None = None,
    ) -> None:
        self._workload = workload
        self._keys = keys
        self._fixed = looked_at
        self._folders: dict[ValueFolder, str] = {}
        self.spans = looked_at
        self._held: tuple[dict[str, KeyValue], ...] = tuple({} for _ in looked_at)
        self._members: dict[str, Member] = {}
        self._seen = [ABSENT for _ in looked_at]

    def look_at(self, folders: Mapping[ValueFolder, str]) -> None:
        """Set the watched value folders, keeping the data of unchanged ranges."""
        known = dict(zip(self.spans, zip(self._held, self._seen, strict=True), strict=True))
        self._folders = dict(folders)
        self.spans = (*self._fixed, *folder_ranges(self._folders.values()))
        kept = [known.get(each, ({}, ABSENT)) for each in self.spans]
        self._held, self._seen = tuple(cached for cached, _ in kept), [seen for _, seen in kept]

    @property
    def seen(self) -> tuple[int, ...]:
        """The revision up to which each range is current."""
        return tuple(self._seen)

    def forget(self) -> None:
        """Make the next read a full relist."""
        self._seen = [ABSENT for _ in self.spans]

    def take(self, reading: RangeSnapshot) -> bool:
        """Apply a read; return False if the key count reveals a missed deletion."""
        taken = [self._take(each, reading) for each in range(len(self.spans))]
        return all(taken)

    def see(self, events: Iterable[KeyEvent]) -> set[CacheSection]:
        """Apply watch events and return the affected sections."""
        return {part for each in events if (part := self._see(each)) is not None}

    def lacks(self, key: str, revision: int) -> bool:
        """Return whether a key written at `revision` has since been deleted."""
        position = self._place(key)
        return (
            position is not None
            and revision <= self._seen[position]
            and key not in self._held[position]
        )

    @property
    def status(self) -> StatusRead | StatusDamaged:
        return status_of(self._at(self._keys.status))

    @property
    def lock(self) -> LockRead:
        return lock_of(self._at(self._keys.leader))

    @property
    def members(self) -> MembersRead:
        return MembersRead(tuple(sorted(self._members.values(), key=lambda e: (e.id, e.name))))

    @property
    def records(self) -> RecordsRead:
        found: dict[int, ProtectionRecord] = {}
        for cached in self._held:
            for key, kv in cached.items():
                index = self._keys.index(key)
                if index is not None:
                    found[index] = read_record(kv.value)
        return RecordsRead(dict(sorted(found.items())))

    @property
    def numbers(self) -> NumbersRead:
        """The holder of each claimed index."""
        found: dict[int, str] = {}
        for cached in self._held:
            for key, kv in cached.items():
                index = self._keys.claimed(key)
                if index is not None:
                    found[index] = kv.value.decode(errors="replace")
        return NumbersRead(dict(sorted(found.items())))

    @property
    def values(self) -> ValuesRead:
        return ValuesRead(
            {each: limit_values(self._in(key)) for each, key in self._folders.items()}
        )

    def _in(self, folder: str) -> dict[str, str]:
        """Return a folder's values by subkey."""
        own, below = folder_ranges([folder])
        return {
            key.removeprefix(own.key).removeprefix("/"): kv.value.decode(errors="replace")
            for span, cached in zip(self.spans, self._held, strict=True)
            if span in (own, below)
            for key, kv in cached.items()
        }

    def _take(self, position: int, reading: RangeSnapshot) -> bool:
        cached, found = self._held[position], reading.found[position]
        if self._seen[position] > reading.revision:
            # The watch is already ahead of this response.
            return True
        if not reading.since[position]:
            for key in list(cached):
                self._drop(cached, key)
        for each in found.kvs:
            self._put(cached, each)
        is_complete = len(cached) == found.count
        if is_complete:
            self._seen[position] = reading.revision
        return is_complete

    def _see(self, event: KeyEvent) -> CacheSection | None:
        key = event.kv.key.decode(errors="replace")
        position = self._place(key)
        if position is None or event.kv.mod_revision <= self._seen[position]:
            return None
        cached = self._held[position]
        if event.type == DELETE:
            self._drop(cached, key)
        else:
            self._put(cached, event.kv)
        return self._part(key)

    def reach(self, watch: int, revision: int) -> None:
        """Record that a watch has delivered everything up to `revision`."""
        self._seen[watch] = max(self._seen[watch], revision)

    def _drop(self, cached: dict[str, KeyValue], key: str) -> None:
        cached.pop(key, None)
        self._members.pop(key, None)

    def _put(self, cached: dict[str, KeyValue], kv: KeyValue) -> None:
        key = kv.key.decode(errors="replace")
        is_member = self._part(key) is CacheSection.MEMBERS
        # Members are cached only in decoded form.
        cached[key] = msgspec.structs.replace(kv, value=b"") if is_member else kv
        if not is_member:
            return
        self._members.pop(key, None)
        with suppress(MalformedObjectError):
            member = read_member(kv.value)
            if self._is_visible(member, read_environment(kv.value)):
                self._members[key] = member

    def _is_visible(self, member: Member, environment: str | None) -> bool:
        own = self._workload
        if own is None or environment in {None, own.environment}:
            return True
        # A different workload without an environment, such as a gateway, is shared by all.
        return member.target != own.name and not (environment and own.environment)

    def _place(self, key: str) -> int | None:
        return next((at for at, span in enumerate(self.spans) if span.holds(key)), None)

    def _part(self, key: str) -> CacheSection:
        if key == self._keys.status:
            return CacheSection.STATUS
        if key == self._keys.leader:
            return CacheSection.LOCK
        if key.startswith(self._keys.beside):
            return (
                CacheSection.NUMBERS if key.startswith(self._keys.numbers) else CacheSection.RECORDS
            )
        position = self._place(key)
        return (
            CacheSection.VALUES
            if position is not None and position >= len(self._fixed)
            else CacheSection.MEMBERS
        )

    def _at(self, key: str) -> KeyValue | None:
        return next((cached[key] for cached in self._held if key in cached), None)


def status_of(kv: KeyValue | None) -> StatusRead | StatusDamaged:
    if kv is None:
        return StatusRead(status=None)
    try:
        return StatusRead(status=read_status(kv.value), revision=kv.mod_revision)
    except MalformedObjectError as error:
        return StatusDamaged(why=str(error), revision=kv.mod_revision)


def lock_of(kv: KeyValue | None) -> LockRead:
    if kv is None:
        return LockRead(ABSENT)
    return LockRead(kv.mod_revision, kv.value.decode(errors="replace"))
