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
    ranges: tuple[RangeResponse, ...]
    since: tuple[int, ...]


class EtcdWatchCache:
    def __init__(
        self,
        keys: WorkloadKeys,
        ranges: tuple[KeyRange, ...],
        workload: WorkloadIdentity | None = None,
    ) -> None:
        self._workload = workload
        self._keys = keys
        self._fixed_ranges = ranges
        self._folders: dict[ValueFolder, str] = {}
        self.ranges = ranges
        self._entries: tuple[dict[str, KeyValue], ...] = tuple({} for _ in ranges)
        self._members: dict[str, Member] = {}
        self._revisions = [ABSENT for _ in ranges]

    def set_folders(self, folders: Mapping[ValueFolder, str]) -> None:
        """Set the watched value folders, keeping the data of unchanged ranges."""
        previous = dict(
            zip(self.ranges, zip(self._entries, self._revisions, strict=True), strict=True)
        )
        self._folders = dict(folders)
        self.ranges = (*self._fixed_ranges, *folder_ranges(self._folders.values()))
        states = [previous.get(key_range, ({}, ABSENT)) for key_range in self.ranges]
        self._entries, self._revisions = (
            tuple(cached for cached, _ in states),
            [revision for _, revision in states],
        )

    @property
    def revisions(self) -> tuple[int, ...]:
        """The revision up to which each range is current."""
        return tuple(self._revisions)

    def invalidate(self) -> None:
        """Make the next read a full relist."""
        self._revisions = [ABSENT for _ in self.ranges]

    def apply_read(self, snapshot: RangeSnapshot) -> bool:
        """Apply a read; return False if the key count reveals a missed deletion."""
        results = [self._apply_range(position, snapshot) for position in range(len(self.ranges))]
        return all(results)

    def apply_events(self, events: Iterable[KeyEvent]) -> set[CacheSection]:
        """Apply watch events and return the affected sections."""
        return {section for event in events if (section := self._apply_event(event)) is not None}

    def was_deleted(self, key: str, revision: int) -> bool:
        """Return whether a key written at `revision` has since been deleted."""
        position = self._position(key)
        return (
            position is not None
            and revision <= self._revisions[position]
            and key not in self._entries[position]
        )

    @property
    def status(self) -> StatusRead | StatusDamaged:
        return status_of(self._get(self._keys.status))

    @property
    def lock(self) -> LockRead:
        return lock_of(self._get(self._keys.leader))

    @property
    def members(self) -> MembersRead:
        return MembersRead(
            tuple(sorted(self._members.values(), key=lambda member: (member.id, member.name)))
        )

    @property
    def records(self) -> RecordsRead:
        records: dict[int, ProtectionRecord] = {}
        for cached in self._entries:
            for key, kv in cached.items():
                index = self._keys.record_index(key)
                if index is not None:
                    records[index] = read_record(kv.value)
        return RecordsRead(dict(sorted(records.items())))

    @property
    def index_claims(self) -> NumbersRead:
        """The holder of each claimed index."""
        holders: dict[int, str] = {}
        for cached in self._entries:
            for key, kv in cached.items():
                index = self._keys.claim_index(key)
                if index is not None:
                    holders[index] = kv.value.decode(errors="replace")
        return NumbersRead(dict(sorted(holders.items())))

    @property
    def values(self) -> ValuesRead:
        return ValuesRead(
            {
                folder: limit_values(self._folder_values(key))
                for folder, key in self._folders.items()
            }
        )

    def _folder_values(self, folder: str) -> dict[str, str]:
        """Return a folder's values by subkey."""
        own, subtree = folder_ranges([folder])
        return {
            key.removeprefix(own.key).removeprefix("/"): kv.value.decode(errors="replace")
            for key_range, cached in zip(self.ranges, self._entries, strict=True)
            if key_range in (own, subtree)
            for key, kv in cached.items()
        }

    def _apply_range(self, position: int, snapshot: RangeSnapshot) -> bool:
        cached, response = self._entries[position], snapshot.ranges[position]
        if self._revisions[position] > snapshot.revision:
            # The watch is already ahead of this response.
            return True
        if not snapshot.since[position]:
            for key in list(cached):
                self._drop(cached, key)
        for kv in response.kvs:
            self._put(cached, kv)
        is_complete = len(cached) == response.count
        if is_complete:
            self._revisions[position] = snapshot.revision
        return is_complete

    def _apply_event(self, event: KeyEvent) -> CacheSection | None:
        key = event.kv.key.decode(errors="replace")
        position = self._position(key)
        if position is None or event.kv.mod_revision <= self._revisions[position]:
            return None
        cached = self._entries[position]
        if event.type == DELETE:
            self._drop(cached, key)
        else:
            self._put(cached, event.kv)
        return self._section(key)

    def advance(self, position: int, revision: int) -> None:
        """Record that a watch has delivered everything up to `revision`."""
        self._revisions[position] = max(self._revisions[position], revision)

    def _drop(self, cached: dict[str, KeyValue], key: str) -> None:
        cached.pop(key, None)
        self._members.pop(key, None)

    def _put(self, cached: dict[str, KeyValue], kv: KeyValue) -> None:
        key = kv.key.decode(errors="replace")
        is_member = self._section(key) is CacheSection.MEMBERS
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
        workload = self._workload
        if workload is None or environment in {None, workload.environment}:
            return True
        # A different workload without an environment, such as a gateway, is shared by all.
        return member.target != workload.name and not (environment and workload.environment)

    def _position(self, key: str) -> int | None:
        return next(
            (position for position, key_range in enumerate(self.ranges) if key_range.contains(key)),
            None,
        )

    def _section(self, key: str) -> CacheSection:
        if key == self._keys.status:
            return CacheSection.STATUS
        if key == self._keys.leader:
            return CacheSection.LOCK
        if key.startswith(self._keys.internal_prefix):
            return (
                CacheSection.NUMBERS
                if key.startswith(self._keys.claims_prefix)
                else CacheSection.RECORDS
            )
        position = self._position(key)
        return (
            CacheSection.VALUES
            if position is not None and position >= len(self._fixed_ranges)
            else CacheSection.MEMBERS
        )

    def _get(self, key: str) -> KeyValue | None:
        return next((cached[key] for cached in self._entries if key in cached), None)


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
