"""Collects the objects that admission reads, and tracks which kinds the input shows in full."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from typing import TypeAlias

from springtide.model.kubernetes_version import newest_minor
from springtide.model.node import Node
from springtide.model.pod import PodSpec
from springtide.model.quotas import NamespaceQuota
from springtide.wire.k8s import schema
from springtide.wire.k8s.admission_input import AdmissionObjects
from springtide.wire.k8s.class_admission import (
    ResolvedPriority,
    ResolvedRuntime,
    to_priority,
    to_runtime,
)
from springtide.wire.k8s.decode_cache import DecodeCache
from springtide.wire.k8s.kinds import name_of
from springtide.wire.k8s.limit_ranges import LimitRange, LimitRule, to_limit_rules
from springtide.wire.k8s.platforms import detect_platforms
from springtide.wire.k8s.workloads import namespace_of

AdmissionObject: TypeAlias = (
    schema.Namespace | schema.PriorityClass | schema.RuntimeClass | LimitRange
)


class AdmissionCollector:
    """A manifest updates the stored object of the same name, whichever is read first."""

    def __init__(self, cache: DecodeCache) -> None:
        self._cache = cache
        self.namespaces: dict[str, Mapping[str, str]] = {}
        self.priorities: dict[str, ResolvedPriority] = {}
        self.runtimes: dict[str, ResolvedRuntime] = {}
        self.runtime_users: dict[PodSpec, str] = {}
        self._limit_ranges: dict[str, tuple[LimitRule, ...]] = {}
        self._annotations: dict[str, Mapping[str, str]] = {}
        self._terminating: set[str] = set()
        self._service_accounts: set[str] = set()
        self._stored: set[str] = set()
        self._unapplied: set[str] = set()
        self._stored_kinds: set[str] = set()
        self._kinds_by_file: dict[str, set[str]] = defaultdict(set)

    def add(self, obj: AdmissionObject, source: str) -> bool:
        """Add an object and return False for a duplicate. Raises MalformedObjectError."""
        metadata, display_name = obj.metadata, name_of(obj, "")
        names = self._stored if metadata.uid else self._unapplied
        if display_name in names:
            return False
        if isinstance(obj, schema.Namespace):
            for records, new in (
                (self.namespaces, metadata.labels),
                (self._annotations, metadata.annotations),
            ):
                old = records.get(metadata.name, {})
                records[metadata.name] = {**new, **old} if metadata.uid else {**old, **new}
            if metadata.deletion_timestamp:
                self._terminating.add(metadata.name)
        elif isinstance(obj, schema.PriorityClass):
            _put(self.priorities, metadata.name, to_priority(obj), metadata)
        elif isinstance(obj, schema.RuntimeClass):
            _put(self.runtimes, metadata.name, to_runtime(obj, self._cache), metadata)
        else:
            key = f"{namespace_of(metadata)}/{metadata.name}"
            _put(self._limit_ranges, key, to_limit_rules(obj, self._cache), metadata)
        names.add(display_name)
        self.record_kind(type(obj).__name__, metadata, source)
        return True

    def add_service_account(self, metadata: schema.Metadata, source: str) -> None:
        namespace = namespace_of(metadata)
        self._service_accounts.add(f"{namespace}/{metadata.name}")
        self.record_kind(f"ServiceAccount/{namespace}", metadata, source)
        if not metadata.uid:
            self._unapplied.add(f"ServiceAccount/{namespace}/{metadata.name}")

    def add_quota(self, metadata: schema.Metadata, source: str) -> None:
        self.record_kind("ResourceQuota", metadata, source)
        if not metadata.uid:
            self._unapplied.add(f"ResourceQuota/{namespace_of(metadata)}/{metadata.name}")

    def objects(
        self, nodes: Collection[Node], node_sources: Iterable[str], quotas: Iterable[NamespaceQuota]
    ) -> AdmissionObjects:
        """Return the objects. A file with nodes describes the cluster, even without UIDs."""
        described = (self._kinds_by_file.get(_file(source), ()) for source in set(node_sources))
        stored = (a for name, a in self._annotations.items() if f"Namespace/{name}" in self._stored)
        return AdmissionObjects(
            priorities=self.priorities,
            runtimes=self.runtimes,
            limit_ranges=self._limit_ranges,
            namespaces=self.namespaces,
            terminating_namespaces=frozenset(self._terminating),
            service_accounts=frozenset(self._service_accounts),
            complete_kinds=frozenset(self._stored_kinds.union(*described)),
            unapplied=frozenset(self._unapplied),
            runtime_users=self.runtime_users,
            namespace_annotations=self._annotations,
            platforms=frozenset(detect_platforms(nodes, stored)),
            quota_scopes=frozenset((q.namespace, scope) for q in quotas for scope in q.scopes),
            kubernetes_minor=newest_minor(nodes),
        )

    def record_kind(self, kind: str, metadata: schema.Metadata, source: str) -> None:
        """Note where an object of this kind was seen."""
        (self._stored_kinds if metadata.uid else self._kinds_by_file[_file(source)]).add(kind)


def _file(source: str) -> str:
    """Return a source without the line at which its document starts."""
    name, _, line = source.rpartition(":")
    return name if line.isdecimal() else source


def _put[T](records: dict[str, T], key: str, record: T, metadata: schema.Metadata) -> None:
    if not metadata.uid or key not in records:
        records[key] = record
