"""Emits deduplicated store events while the watch cache is valid, and members while the pods are."""

from springtide.model.config_map import ConfigMap
from springtide.replicas.store.events import (
    Confirmed,
    LockRead,
    MembersRead,
    RecordsRead,
    StatusDamaged,
    StatusRead,
    StoreUnavailable,
    ValuesRead,
)
from springtide.replicas.store.kubernetes.status import status_read
from springtide.replicas.store.kubernetes.watch_cache import KubernetesWatchCache, WatchedResource
from springtide.replicas.store.port import MEMBERS_S_MIN, StoreEventHandler
from springtide.replicas.store.watched_folders import WatchedFolders
from springtide.replicas.wire.config_maps import read_records

_NO_VALUES = ValuesRead({})


class KubernetesNotifier:
    def __init__(
        self, deliver: StoreEventHandler, cache: KubernetesWatchCache, *, watched: WatchedFolders
    ) -> None:
        self._deliver = deliver
        self._cache = cache
        self._watched = watched
        self._is_confirmed = False
        self._is_unavailable = False
        self._status: StatusRead | StatusDamaged | None = None
        self._status_map: ConfigMap | None = None
        self._members: MembersRead | None = None
        self._members_version = -1
        self._next_members_s = 0.0
        self._records: RecordsRead | None = None
        self._records_map: ConfigMap | None = None
        self._lock: LockRead | None = None
        self._values = _NO_VALUES
        self._values_map: ConfigMap | None = None

    def on_unavailable(self, reason: str) -> None:
        """Report an outage once. The full state is emitted again after it."""
        self._is_confirmed = False
        self._status = self._records = self._lock = None
        self._values = _NO_VALUES
        if not self._is_unavailable:
            self._is_unavailable = True
            self._deliver(StoreUnavailable(reason))

    def confirm(self, now_s: float) -> None:
        """Emit pending changes and `Confirmed`, after a successful read of the status."""
        if self._cache.is_valid:
            if self._is_unavailable:
                self._members = None
            self._is_confirmed, self._is_unavailable = True, False
            self.emit(now_s)
            self._deliver(Confirmed())

    def emit(self, now_s: float) -> float | None:
        """Emit pending changes; return when to call again if no event arrives."""
        if not (self._is_confirmed and self._cache.is_valid):
            # Applications hand their state to these peers, whether or not the status is readable.
            if self._is_unavailable and self._cache.is_watching(WatchedResource.PODS):
                return self._emit_members(now_s)
            return None
        self._emit_status()
        wait_s = self._emit_members(now_s)
        self._emit_records()
        self._emit_values()
        return min(filter(None, (wait_s, self._emit_lock(now_s))), default=None)

    def _emit_status(self) -> None:
        before, config = self._status_map, self._cache.status.config
        if self._status is not None and config is before:
            return
        if before is not None and config is not None and config.uid != before.uid:
            # The ConfigMap was recreated.
            self._emit_status_event(StatusRead(status=None))
        self._emit_status_event(status_read(config))
        self._status_map = config

    def _emit_status_event(self, status: StatusRead | StatusDamaged) -> None:
        if status != self._status:
            self._status = status
            self._deliver(status)

    def _emit_members(self, now_s: float) -> float | None:
        """Emit the members, or return the time at which the rate limit allows it."""
        if self._members is not None and self._members_version == self._cache.pod_changes:
            return None
        if self._members is not None and now_s < self._next_members_s:
            return self._next_members_s
        members, self._members_version = self._cache.members(), self._cache.pod_changes
        if members != self._members:
            self._members, self._next_members_s = members, now_s + MEMBERS_S_MIN
            self._deliver(members)
        return None

    def _emit_records(self) -> None:
        config = self._cache.records.config
        if self._records is not None and config is self._records_map:
            return
        records, self._records_map = RecordsRead(read_records(config)), config
        if records != self._records:
            self._records = records
            self._deliver(records)

    def _emit_values(self) -> None:
        folders = sorted(self._watched.folders) if self._cache.has_values else []
        config = self._cache.values.config
        if config is self._values_map and self._values.values.keys() == set(folders):
            return
        values, self._values_map = self._cache.values_read(folders), config
        if values != self._values:
            self._values = values
            self._deliver(values)

    def _emit_lock(self, now_s: float) -> float | None:
        lock = self._cache.lock.read(now_s)
        if lock != self._lock:
            self._lock = lock
            self._deliver(lock)
        expires_s = self._cache.lock.expires_s
        return expires_s if expires_s is not None and expires_s > now_s else None
