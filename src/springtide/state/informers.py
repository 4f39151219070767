"""Informers that feed a `ClusterCache`.

Events are buffered until `flush`, so the cache does not change while a thread plans on it. Nodes, pods,
ResourceClaims, ResourceSlices and MindCluster's reports are decoded one by one. The other kinds are
decoded again, one API group at a time, when one of their objects has changed.

A kind is stale from an error until its watch reconnects or its relist completes.
"""

import asyncio
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from typing import Any, Final, Never

import msgspec
from msgspec.structs import replace

from springtide.base.errors import SpringtideError
from springtide.edge.cluster import (
    NODES,
    PODS,
    Added,
    Cluster,
    Deleted,
    ForbiddenError,
    InformerEvent,
    Interrupted,
    NotServedError,
    TypedResource,
    UnauthorizedError,
    Updated,
    WatchScope,
    WatchStatus,
)
from springtide.edge.json_log import Log
from springtide.model.config_map import ConfigMap
from springtide.model.pod import Pod
from springtide.state.cache import ClusterCache
from springtide.state.devices.config_keys import ignored_keys
from springtide.state.extenders.classification import classify_extenders
from springtide.state.registry import PlacementPolicies
from springtide.wire.ascend.keys import is_health_config_map
from springtide.wire.documents import DecodedInput, decode
from springtide.wire.k8s.api_resources import (
    JOBS,
    KUEUE_QUOTAS,
    KUEUE_RESOURCES,
    MINDCLUSTER_SELECTORS,
    QUEUED_WORKLOADS,
    REPORT_RESOURCES,
    ApiResource,
    planning_resources,
)
from springtide.wire.k8s.config_maps import decode_config_map
from springtide.wire.k8s.controllers.gangs import (
    GANG_KINDS,
    WorkloadGangs,
    decode_workload,
    stored_gangs,
)
from springtide.wire.k8s.decode_cache import DecodeCache
from springtide.wire.k8s.decoders import (
    decode_claim,
    decode_node,
    decode_pod,
    decode_slice,
    node_of_device_pod,
)
from springtide.wire.k8s.eviction_terms import TERMS_KINDS, EvictionTerms, eviction_terms
from springtide.wire.k8s.kinds import CUSTOM_KINDS
from springtide.wire.k8s.kueue.watched import WatchedKueue, read_record
from springtide.wire.k8s.pool_kinds import POOL_KINDS
from springtide.wire.k8s.replacements import decode_job_policy
from springtide.wire.k8s.workloads import WorkloadKey
from springtide.wire.source import InputSource

_SELECTOR_KINDS: Final = frozenset(
    {"ReplicationController", "ReplicaSet", "StatefulSet", "Service"}
)
_UNMERGED: Final = frozenset(
    {"nodes", "pods", "manifests", "raws", "sources", "notes", "assumptions", "counts", "ignored"}
)
_EMPTY: Final = DecodedInput()
_DEFAULT_POLICIES: Final = PlacementPolicies()
_DECODES_PER_CACHE: Final = 200_000
_READERS: Final[Mapping[str, Callable[..., object]]] = {
    "Node": decode_node,
    "Pod": decode_pod,
    "ResourceClaim": decode_claim,
    "ResourceSlice": decode_slice,
}
_DRA_SECTION: Final = "resource.k8s.io"


class _Unreadable(msgspec.Struct, frozen=True):
    """An object that cannot be decoded, and the node on which it may hold devices."""

    error: str
    node: str


def watched_resources() -> tuple[ApiResource, ...]:
    """Return the resources that planning reads, without workloads, pools and autoscaler status."""
    return tuple(
        resource
        for resource in planning_resources()
        if resource not in (*QUEUED_WORKLOADS, *REPORT_RESOURCES)
        and resource.kind not in _SELECTOR_KINDS
        and (resource.group, resource.kind) not in CUSTOM_KINDS | POOL_KINDS
        and not resource.field_selector
    )


def gang_workload_resources() -> tuple[ApiResource, ...]:
    """Return the workloads whose pods `gang run` groups by itself."""
    return tuple(api for api in QUEUED_WORKLOADS if (api.group, api.kind) in GANG_KINDS)


def victim_owner_resources() -> tuple[ApiResource, ...]:
    """Return the workloads that tell the gang scheduler what an eviction does to them."""
    return tuple(api for api in QUEUED_WORKLOADS if (api.group, api.kind) in TERMS_KINDS)


class ClusterInformers:
    """Watches a cluster. Configuration in `files` overrides that of the cluster.

    `synced` is set once every kind has been listed, and `changed` by each event until `flush`.
    `on_pod` is called at once for each added or updated pod, and `on_change` with the resource of
    any object that has changed. `keeps_raws` is set if
    the scheduler configuration in `files` has an HTTP extender. `unreadable_pods` has the nodes of
    undecodable pods that may hold devices, as of the last `flush`. With a `gang_scheduler`,
    `workload_gangs` has the gangs that workloads form under that scheduler name, and `kueue` has
    Kueue's quotas. Those only order victims, so no failure of their watches stops the scheduler.
    `eviction_terms` is filled `with_victim_owners`, as far as the client may list them.
    """

    def __init__(
        self,
        cluster: Cluster,
        files: DecodedInput = _EMPTY,
        *,
        log: Log,
        policies: PlacementPolicies = _DEFAULT_POLICIES,
        resources: Iterable[ApiResource] | None = None,
        with_preferences: bool = False,
        gang_scheduler: str = "",
        with_victim_owners: bool = False,
    ) -> None:
        self.cache = ClusterCache(_merge([files]), policies, with_preferences=with_preferences)
        self.synced = asyncio.Event()
        self.changed = asyncio.Event()
        self.on_pod: Callable[[Pod], None] = lambda _: None
        self.on_change: Callable[[ApiResource], None] = lambda _: None
        self.keeps_raws = bool(classify_extenders(files.scheduler, self.cache.families).external)
        self._cluster = cluster
        self._files = files
        self._log = log
        self._resources = tuple(watched_resources() if resources is None else resources)
        self.gang_scheduler = gang_scheduler
        self._gang_workloads = gang_workload_resources() if gang_scheduler else ()
        self._victim_owners = victim_owner_resources() if with_victim_owners else ()
        self._workloads = tuple(dict.fromkeys((*self._gang_workloads, *self._victim_owners)))
        self._quotas = KUEUE_QUOTAS if gang_scheduler else ()
        self._resources += (*self._workloads, *self._quotas)
        self.kueue = WatchedKueue()
        self.workload_gangs: dict[WorkloadKey, WorkloadGangs] = {}
        self.eviction_terms: dict[WorkloadKey, EvictionTerms] = {}
        self._statuses = {
            resource: WatchStatus(
                resource.name,
                is_optional=not resource.is_essential,
                may_be_forbidden=resource in KUEUE_RESOURCES
                or (resource in QUEUED_WORKLOADS and resource not in self._gang_workloads),
                may_fail=resource in self._quotas,
            )
            for resource in self._resources
        }
        self._unreadable: dict[str, str] = {}
        self._unreadable_nodes: dict[str, str] = {}
        self.unreadable_pods: Mapping[str, str] = {}
        self._buffers: dict[ApiResource, dict[str, Any]] = {
            resource: {} for resource in self._resources
        }
        self._documents: dict[str, dict[tuple[ApiResource, str], bytes]] = {}
        self._decoded: dict[str, DecodedInput] = {}
        self._decode_cache, self._decodes = DecodeCache(with_preferences=with_preferences), 0
        self._reports: dict[str, ConfigMap] = {}
        self._devices: dict[str, Mapping[str, Any]] = {"ResourceClaim": {}, "ResourceSlice": {}}
        self._device_config: Mapping[str, object] | None = None
        self._warn_of_ignored_keys()

    @property
    def is_stale(self) -> bool:
        """Return whether a watch is interrupted or has not caught up."""
        return not all(status.is_current for status in self._statuses.values())

    @property
    def stale_reason(self) -> str:
        """Return which watch is stale and why, or an empty string."""
        stale = (status for status in self._statuses.values() if not status.is_current)
        return next((f"{status.name}: {_stale_reason(status)}" for status in stale), "")

    @property
    def unreadable(self) -> Mapping[str, str]:
        """Return the error for each object that is missing from the cache or out of date in it."""
        return self._unreadable

    def kueue_problems(self) -> Iterator[str]:
        """Yield why the shares of some of Kueue's teams are not known, or out of date."""
        effect = "Victims may be chosen without regard to Kueue's quotas"
        for resource in self._quotas:
            status = self._statuses[resource]
            if status.is_forbidden:
                yield f"{effect}. Grant list and watch on {resource.name}."
            elif status.failure and self.is_served(resource):
                yield f"{effect}: {resource.name} cannot be watched. Check that Kueue runs."
        for problem in self.kueue.objects().malformed.values():
            yield f"{effect}: {problem}"

    def is_served(self, resource: ApiResource) -> bool:
        """Return whether a watched kind is installed, as far as is known."""
        return not isinstance(self._statuses[resource].error, NotServedError)

    def document(self, resource: ApiResource, key: str) -> bytes | None:
        """Return an object's JSON as of the last `flush`. Only kinds that change rarely are kept."""
        return self._documents.get(_section(resource), {}).get((resource, key))

    async def run(self) -> Never:
        """Watch until cancelled."""
        async with asyncio.TaskGroup() as group:
            for resource in self._resources:
                group.create_task(self._watch(resource))
        raise AssertionError("watches never end")

    def flush(self) -> ClusterCache:
        """Apply the buffered events and return the cache."""
        self.changed.clear()
        self.unreadable_pods = dict(self._unreadable_nodes)
        sections = set()
        for resource, buffer in self._buffers.items():
            if resource == NODES:
                self._apply(buffer, "Node", self.cache.set_node)
            elif resource == PODS:
                self._apply(buffer, "Pod", self.cache.set_pod)
            elif resource.selector in MINDCLUSTER_SELECTORS:
                self._apply_reports(buffer)
            elif resource in self._workloads:
                self._apply_workloads(resource, buffer)
            elif resource in self._quotas:
                records = ((key, entry and entry[0]) for key, entry in buffer.items())
                self.kueue.apply(resource.kind, records)
                self.cache.version += bool(buffer)
            elif buffer and resource.kind in self._devices:
                self._apply_devices(resource.kind, buffer)
            elif resource == JOBS:
                for key, entry in buffer.items():
                    self.cache.set_job(key, entry and entry[0])
            elif buffer:
                sections.add(section := _section(resource))
                self._apply_documents(section, resource, buffer)
            buffer.clear()
        for section in sorted(sections):
            self._decode_section(section)
        return self.cache

    def sync(self) -> None:
        """Flush, and bring the cache's ledger up to date as well."""
        self.flush().sync()

    def _apply(self, buffer: Mapping[str, Any], kind: str, put: Callable[[str, Any], None]) -> None:
        for key, entry in buffer.items():
            record, raw = entry or (None, None)
            put(key, record)
            if raw is not None:
                self.cache.raws[f"{kind}/{key}"] = raw
            elif self.keeps_raws:
                self.cache.raws.pop(f"{kind}/{key}", None)

    def _apply_documents(
        self, section: str, resource: ApiResource, buffer: Mapping[str, Any]
    ) -> None:
        documents = self._documents.setdefault(section, {})
        for key, data in buffer.items():
            documents[resource, key] = data
            if data is None:
                del documents[resource, key]

    def _apply_reports(self, buffer: Mapping[str, Any]) -> None:
        if not buffer:
            return
        for key, entry in buffer.items():
            if entry is None:
                self._reports.pop(key, None)
            elif is_health_config_map(entry[0].namespace, entry[0].name):
                self._reports[key] = entry[0]
        self._decoded["reports"] = DecodedInput(config_maps=tuple(self._reports.values()))
        self._publish(self._decoded)

    def _apply_devices(self, kind: str, buffer: Mapping[str, Any]) -> None:
        # The cache tells by the identity of a mapping whether its records have changed.
        records = self._devices[kind] = dict(self._devices[kind])
        for key, entry in buffer.items():
            if entry is None:
                records.pop(key, None)
            else:
                records[key] = entry[0]
        self._publish(self._decoded)

    def _publish(self, decoded: Mapping[str, DecodedInput]) -> None:
        section = decoded.get(_DRA_SECTION, _EMPTY)
        claims, slices = self._devices["ResourceClaim"], self._devices["ResourceSlice"]
        devices = replace(section.device_objects, claims=claims, slices=slices)
        parts = {**decoded, _DRA_SECTION: replace(section, device_objects=devices)}
        self.cache.set_objects(_merge([self._files, *parts.values()]))

    def _apply_workloads(self, resource: ApiResource, buffer: Mapping[str, Any]) -> None:
        for name, entry in buffer.items():
            key = WorkloadKey(resource.group, resource.kind, *name.split("/"))
            gangs, terms = entry[0] if entry else (None, None)
            before = self.workload_gangs.get(key), self.eviction_terms.get(key)
            self.cache.version += before != (gangs, terms)
            if gangs is None:
                self.workload_gangs.pop(key, None)
            else:
                self.workload_gangs[key] = gangs
            if terms is None:
                self.eviction_terms.pop(key, None)
            else:
                self.eviction_terms[key] = terms

    def _read_workload(
        self, resource: ApiResource, data: msgspec.Raw, _: DecodeCache
    ) -> tuple[WorkloadGangs | None, EvictionTerms | None]:
        entry, gangs, terms = decode_workload(data, resource.group, resource.kind), None, None
        if resource in self._gang_workloads:
            gangs = stored_gangs(entry, self.gang_scheduler)
        if resource in self._victim_owners:
            terms = eviction_terms(entry)
        return gangs, terms

    def _decode_section(self, section: str) -> None:
        items = b",".join(self._documents[section].values())
        try:
            section_input = decode(
                [InputSource("the cluster", b'{"kind":"List","items":[%b]}' % items)],
                with_queued_pods=False,
            )
            statuses = self._statuses.items()
            if any(status.is_forbidden for api, status in statuses if api in KUEUE_RESOURCES):
                # A part of Kueue's objects would show more free quota than there is.
                section_input = replace(section_input, kueue=None)
            decoded = self._decoded | {section: section_input}
            self._publish(decoded)
        except SpringtideError as error:
            self._mark_unreadable(section, str(error))
            return
        self._decoded = decoded
        self._warn_of_ignored_keys()
        blocking = (
            f"{problem.object}: {problem.message}"
            for problem in section_input.problems
            if problem.is_blocking
        )
        self._mark_unreadable(section, next(blocking, ""))

    def _warn_of_ignored_keys(self) -> None:
        """Log them once for each device configuration."""
        config = self.cache.objects.device_config
        if config != self._device_config:
            self._device_config = config
            for key in ignored_keys(config):
                self._log("configuration", level="warning", message=key.warning)

    def _mark_unreadable(self, name: str, reason: str) -> None:
        if reason not in {self._unreadable.pop(name, ""), ""}:
            self._log("skipped", level="warning", object=name, message=reason)
        if reason:
            self._unreadable[name] = reason

    async def _watch(self, resource: ApiResource) -> Never:
        reader = _READERS.get(resource.kind)
        convert = partial(self._decode, reader) if reader else partial(_as_document, resource)
        if resource.selector in MINDCLUSTER_SELECTORS:
            convert = partial(self._decode, lambda data, _: decode_config_map(data))
        elif resource in self._workloads:
            convert = partial(self._decode, partial(self._read_workload, resource))
        elif resource in self._quotas:
            convert = partial(self._decode, partial(read_record, resource.kind))
        elif resource == JOBS:
            convert = partial(self._decode, lambda data, _: decode_job_policy(data))
        await self._cluster.follow(
            TypedResource[Any](resource, convert),
            partial(self._receive, resource, self._buffers[resource]),
            scope=WatchScope(labels=resource.selector, fields=resource.field_selector),
        )

    def _decode(self, reader: Callable[..., object], data: msgspec.Raw) -> object:
        self._decodes += 1
        if not self._decodes % _DECODES_PER_CACHE:
            self._decode_cache = DecodeCache(with_preferences=self.cache.with_preferences)
        try:
            return reader(data, self._decode_cache), data.copy() if self.keeps_raws else None
        except (SpringtideError, msgspec.MsgspecError) as error:
            # Returned, not raised: an informer does not report the deletion of a skipped object.
            return _Unreadable(str(error), node_of_device_pod(data))

    async def _receive(
        self, resource: ApiResource, buffer: dict[str, Any], event: InformerEvent[Any]
    ) -> None:
        self.changed.set()
        if not isinstance(event, Added | Updated | Deleted):
            self._track(resource, event)
            return
        entry = None if isinstance(event, Deleted) else event.record
        error = entry.error if isinstance(entry, _Unreadable) else ""
        if error or self._unreadable:
            self._mark_unreadable(name := f"{resource.kind}/{event.key}", error)
            self._unreadable_nodes.pop(name, None)
            if isinstance(entry, _Unreadable) and entry.node:
                self._unreadable_nodes[name] = entry.node
        if not error:
            buffer[event.key] = entry
            self.on_change(resource)
            if entry is not None and resource.kind == "Pod":
                self.on_pod(entry[0])

    def _track(self, resource: ApiResource, event: InformerEvent[Any]) -> None:
        status = self._statuses[resource]
        previous, was_forbidden = _stale_reason(status), status.is_forbidden
        status.update(event)
        if status.is_forbidden and not was_forbidden and resource not in self._quotas:
            effect = "Queues are not seen"
            if resource in self._victim_owners:
                effect = "An eviction may end such a job, without a warning"
            elif resource == JOBS:
                effect = "Pods of Jobs keep their nodes"
            message = f"{effect}. Grant list and watch on {resource.name}."
            self._log("skipped", level="warning", object=resource.name, message=message)
        if isinstance(event, Interrupted) and (reason := _stale_reason(status)) not in {
            "",
            previous,
        }:
            level = "info" if event.is_expiry else "error"
            self._log("interrupted", level=level, kind=resource.name, message=reason)
        if not self.is_stale:
            self.synced.set()


def _stale_reason(status: WatchStatus) -> str:
    if status.is_current:
        return ""
    error = status.error
    if isinstance(error, ForbiddenError) and not isinstance(error, UnauthorizedError):
        return f"{error} Grant list and watch on {status.name} to continue."
    return str(error or "not listed yet")


def _section(resource: ApiResource) -> str:
    """Return a name that is shared by the kinds that have to be decoded together."""
    if resource.kind.startswith("PersistentVolume"):
        return "storage.k8s.io"
    if resource.kind in {"PriorityClass", "RuntimeClass"}:
        return "apps"  # They apply to the pod templates of DaemonSets.
    if "-status," in resource.field_selector:
        return "status"  # It changes too often to decode the configurations with it.
    return resource.group or resource.plural


def _as_document(resource: ApiResource, data: msgspec.Raw) -> bytes:
    """Return an object with its kind, which the items of a list lack, and without managed fields."""
    value = msgspec.json.decode(data)
    value["metadata"].pop("managedFields", None)
    version = f"{resource.group}/{resource.versions[0]}".removeprefix("/")
    return msgspec.json.encode({"apiVersion": version, "kind": resource.kind, **value})


def _merge(parts: Iterable[DecodedInput]) -> DecodedInput:
    """Concatenate the lists of several inputs. Otherwise, and for equal names, the first wins."""
    merged: dict[str, Any] = {}
    for part in parts:
        for field in set(DecodedInput.__struct_fields__) - _UNMERGED:
            value = getattr(part, field)
            if field in {"groups", "profiles"}:
                names = {item.name for item in merged.get(field, ())}
                value = tuple(item for item in value if item.name not in names)
            if field == "admission":
                objects = value.objects.updated(merged.get(field, value).objects)
                merged[field] = replace(merged.get(field, value), objects=objects)
            elif isinstance(value, tuple):
                merged[field] = merged.get(field, ()) + value
            elif value != getattr(_EMPTY, field):
                merged.setdefault(field, value)
    return replace(_EMPTY, **merged)
