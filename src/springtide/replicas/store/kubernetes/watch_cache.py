"""Cache of the watched pods, ConfigMaps and Lease. It is valid only while all watches are."""

from collections.abc import Iterable
from enum import Enum, auto
from typing import TypeVar

from springtide.base.resource_version import is_older
from springtide.edge.cluster import (
    Added,
    Deleted,
    InformerEvent,
    Interrupted,
    Resumed,
    Synced,
    Updated,
)
from springtide.model.config_map import ConfigMap
from springtide.model.lease import Lease
from springtide.replicas.model.member import Member
from springtide.replicas.model.values import ValueFolder, limit_values
from springtide.replicas.store.events import MembersRead, ValuesRead
from springtide.replicas.store.kubernetes.observed_lease import ObservedLease
from springtide.replicas.wire.config_maps import read_values
from springtide.replicas.wire.pods import PodIndexing, ReplicaPod, member_of

T = TypeVar("T")


class WatchedResource(Enum):
    PODS = auto()
    STATUS = auto()
    RECORDS = auto()
    LOCK = auto()
    VALUES = auto()


class CachedConfigMap:
    """A ConfigMap updated by both a watch, which may lag, and direct reads."""

    def __init__(self) -> None:
        self.config: ConfigMap | None = None
        self.changes = 0

    def hear(self, change: InformerEvent[ConfigMap]) -> None:
        """Apply a watch event unless the cache is newer."""
        known = self.config
        match change:
            case Added(record=config) | Updated(record=config) if not _is_stale(config, known):
                self.config, self.changes = config, self.changes + 1
            case Deleted(uid=uid) if known is None or known.uid == uid:
                self.config, self.changes = None, self.changes + 1
            case _:
                pass

    def read(self, config: ConfigMap | None, *, changes_before: int) -> None:
        """Apply a read unless a newer watch event arrived while it was in flight."""
        is_overtaken = self.changes != changes_before
        if not (is_overtaken and (config is None or _is_stale(config, self.config))):
            self.config = config


class KubernetesWatchCache:
    def __init__(self, sighting: ObservedLease, numbering: PodIndexing) -> None:
        self.status = CachedConfigMap()
        self.records = CachedConfigMap()
        self.values = CachedConfigMap()
        self.sighting = sighting
        self.pod_changes = 0
        self._members: dict[str, Member] = {}
        self._indexing = numbering
        self._wanted = set(WatchedResource) - {WatchedResource.VALUES}
        self._synced: set[WatchedResource] = set()
        self._silent: set[WatchedResource] = set()

    @property
    def is_whole(self) -> bool:
        """Whether all required watches have synced and are connected."""
        return self._wanted <= self._synced and not self._silent

    def want_values(self) -> None:
        """Require the values watch from now on."""
        self._wanted.add(WatchedResource.VALUES)

    @property
    def has_values(self) -> bool:
        return WatchedResource.VALUES in self._synced

    def note(self, stream: WatchedResource, change: InformerEvent[T]) -> bool:
        """Track a watch's state; return whether the cache has just become valid."""
        was_valid = self.is_whole
        match change:
            case Synced():
                self._synced.add(stream)
            case Interrupted():
                self._silent.add(stream)
            case Resumed():
                self._silent.discard(stream)
            case _:
                pass
        return self.is_whole and not was_valid

    def hear_pod(self, change: InformerEvent[ReplicaPod]) -> None:
        match change:
            case Added(key=key, record=pod) | Updated(key=key, record=pod):
                self._put(key, member_of(pod, self._indexing))
            case Deleted(key=key):
                self._put(key, None)
            case _:
                pass

    def hear_lock(self, change: InformerEvent[Lease], now_s: float) -> None:
        match change:
            case Added(record=lease) | Updated(record=lease):
                self.sighting.hear(lease, now_s)
            case Deleted():
                self.sighting.hear(None, now_s)
            case _:
                pass

    def members(self) -> MembersRead:
        members = sorted(self._members.values(), key=lambda each: (each.id, each.name))
        return MembersRead(tuple(members))

    def _put(self, key: str, member: Member | None) -> None:
        """Update a member. Most pod status updates leave it unchanged."""
        if self._members.get(key) != member:
            self.pod_changes += 1
            if member is None:
                del self._members[key]
            else:
                self._members[key] = member

    def values_read(self, folders: Iterable[ValueFolder]) -> ValuesRead:
        config = self.values.config
        return ValuesRead({each: limit_values(read_values(config, each)) for each in folders})


def _is_stale(config: ConfigMap, known: ConfigMap | None) -> bool:
    is_same = known is not None and known.uid == config.uid
    return known is not None and is_same and is_older(config.version, known.version)
