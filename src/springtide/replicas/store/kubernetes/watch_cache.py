"""Cache of the watched pods, ConfigMaps and Lease. It is valid only while all watches are."""

from collections.abc import Iterable
from enum import Enum, auto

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
from springtide.replicas.model.pod import WorkloadPod
from springtide.replicas.model.values import ValueFolder, limit_values
from springtide.replicas.store.events import MembersRead, ValuesRead
from springtide.replicas.store.kubernetes.observed_lease import ObservedLease
from springtide.replicas.wire.config_maps import read_values
from springtide.replicas.wire.pods import PodIndexing, ReplicaPod, member_of, workload_pod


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

    def on_event(self, event: InformerEvent[ConfigMap]) -> None:
        """Apply a watch event unless the cache is newer."""
        cached = self.config
        match event:
            case Added(record=config) | Updated(record=config) if not _is_stale(config, cached):
                self.config, self.changes = config, self.changes + 1
            case Deleted(uid=uid) if cached is None or cached.uid == uid:
                self.config, self.changes = None, self.changes + 1
            case _:
                pass

    def apply_read(self, config: ConfigMap | None, *, changes_before: int) -> None:
        """Apply a read unless a newer watch event arrived while it was in flight."""
        is_overtaken = self.changes != changes_before
        if not (is_overtaken and (config is None or _is_stale(config, self.config))):
            self.config = config


class KubernetesWatchCache:
    def __init__(self, lease: ObservedLease, indexing: PodIndexing) -> None:
        self.status = CachedConfigMap()
        self.records = CachedConfigMap()
        self.values = CachedConfigMap()
        self.lock = lease
        self.pod_changes = 0
        self._members: dict[str, Member] = {}
        self._pods: dict[str, WorkloadPod] = {}
        self._indexing = indexing
        self._required = set(WatchedResource) - {WatchedResource.VALUES}
        self._synced: set[WatchedResource] = set()
        self._interrupted: set[WatchedResource] = set()

    @property
    def is_valid(self) -> bool:
        """Whether all required watches have synced and are connected."""
        return self._required <= self._synced and not self._interrupted

    def is_watching(self, resource: WatchedResource) -> bool:
        """Return whether this one watch has synced and is connected."""
        return resource in self._synced and resource not in self._interrupted

    def require_values(self) -> None:
        """Require the values watch from now on."""
        self._required.add(WatchedResource.VALUES)

    @property
    def has_values(self) -> bool:
        return WatchedResource.VALUES in self._synced

    def track[T](self, resource: WatchedResource, event: InformerEvent[T]) -> bool:
        """Track a watch's state; return whether the cache has just become valid."""
        was_valid = self.is_valid
        match event:
            case Synced():
                self._synced.add(resource)
            case Interrupted():
                self._interrupted.add(resource)
            case Resumed():
                self._interrupted.discard(resource)
            case _:
                pass
        return self.is_valid and not was_valid

    def on_pod(self, event: InformerEvent[ReplicaPod]) -> None:
        match event:
            case Added(key=key, record=pod) | Updated(key=key, record=pod):
                self._put(self._members, key, member_of(pod, self._indexing))
                self._put(self._pods, key, workload_pod(pod, self._indexing))
            case Deleted(key=key):
                self._put(self._members, key, None)
                self._put(self._pods, key, None)
            case _:
                pass

    def on_lease(self, event: InformerEvent[Lease], now_s: float) -> None:
        match event:
            case Added(record=lease) | Updated(record=lease):
                self.lock.on_event(lease, now_s)
            case Deleted():
                self.lock.on_event(None, now_s)
            case _:
                pass

    def members(self) -> MembersRead:
        members = sorted(self._members.values(), key=lambda member: (member.id, member.name))
        pods = tuple(self._pods[key] for key in sorted(self._pods))
        revisions = {pod.revision for pod in pods if pod.revision}
        return MembersRead(tuple(members), is_updating=len(revisions) > 1, pods=pods)

    def _put[T](self, by_pod: dict[str, T], key: str, value: T | None) -> None:
        """Update what is known of a pod. Most pod status updates leave it unchanged."""
        if by_pod.get(key) != value:
            self.pod_changes += 1
            if value is None:
                del by_pod[key]
            else:
                by_pod[key] = value

    def values_read(self, folders: Iterable[ValueFolder]) -> ValuesRead:
        config = self.values.config
        return ValuesRead({folder: limit_values(read_values(config, folder)) for folder in folders})


def _is_stale(config: ConfigMap, cached: ConfigMap | None) -> bool:
    is_same = cached is not None and cached.uid == config.uid
    return cached is not None and is_same and is_older(config.version, cached.version)
