"""Decodes JSON and YAML sources into one input, dispatching objects by kind.

API objects become model records, Springtide's documents are decoded strictly, known configurations
are detected, and other kinds are only counted. An invalid API object becomes an `InputProblem`. A
syntax error or an invalid Springtide document raises an error with file, line and field.
"""

import re
from collections import deque
from collections.abc import Mapping, Sequence
from operator import attrgetter
from typing import TYPE_CHECKING, Any, Final

import msgspec
from msgspec.structs import replace

from springtide.base import kueue_keys
from springtide.base.timestamps import parse_timestamp
from springtide.model.assumption import Assumption
from springtide.model.capacity_request import CapacityBuffer, PodTemplate, ProvisioningRequest
from springtide.model.config_map import ConfigMap
from springtide.model.device_profile import DeviceProfile
from springtide.model.disruption import DisruptionBudget, ScaleDownSettings
from springtide.model.event import InputEvent
from springtide.model.gang import GANG_CONFIG_MAP, GANG_SCHEDULER, VOLCANO_SCHEDULER, PodGroup
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup, PriorityRules
from springtide.model.pod import Pod
from springtide.model.pod_selectors import PodSelectors
from springtide.model.prices import PriceSettings
from springtide.model.problem import InputProblem
from springtide.model.queue import Queue
from springtide.model.quotas import NamespaceQuota
from springtide.model.resource_claims import DraObjects
from springtide.model.scale_up_status import NodeClaim, ScaleUpStatus
from springtide.model.storage import StorageObjects
from springtide.model.topology import HyperNode
from springtide.model.workload import HASH_LABEL, DaemonSet
from springtide.wire import configurations, priorities, snapshot_marker, yaml
from springtide.wire.ascend.keys import is_gang_config_map
from springtide.wire.custom_resources import GROUP, KINDS, CustomResourceCollector
from springtide.wire.errors import MalformedDocumentError, MalformedObjectError
from springtide.wire.forking import fork
from springtide.wire.gang_records import PublishedRecords, decode_published, is_gang_status
from springtide.wire.k8s import pool_kinds
from springtide.wire.k8s.admission_input import (
    ApiAdmission,
    Applying,
    DryRunResult,
    ManifestObject,
    ManifestTemplate,
)
from springtide.wire.k8s.config_maps import decode_config_map
from springtide.wire.k8s.custom_objects import CustomObject
from springtide.wire.k8s.decode_cache import decode_untyped, is_present
from springtide.wire.k8s.job_owners import TOP_MARK, find_jobs, find_top_owners, with_marks
from springtide.wire.k8s.kinds import group_of, is_supported_kind, list_decoder, raw_object_name
from springtide.wire.k8s.manifest_objects import ManifestCollector
from springtide.wire.k8s.objects import ObjectCollector
from springtide.wire.k8s.schema import ABSENT
from springtide.wire.k8s.workloads import WorkloadEntry, WorkloadKey
from springtide.wire.origin import Origin
from springtide.wire.source import InputSource
from springtide.wire.stream import DocumentReader, may_hold_workload
from springtide.wire.validation import without_nulls

if TYPE_CHECKING:
    from springtide.model.kueue import HeldJob, KueueConfig, KueueObjects
    from springtide.wire.k8s.controllers.desired import JobPhase
    from springtide.wire.k8s.controllers.rollouts import Rollout

DEVICE_CONFIG: Final = "device configuration"
"""The display name of HAMi's device configuration."""


class DecodedInput(msgspec.Struct, frozen=True, kw_only=True):
    """The decoded content of a set of sources.

    - `pods`: pods stored by an API server.
    - `manifests`: pods not created yet, after admission but without device family defaults.
    - `admission`: which of them the API server would deny, and what that check assumed.
    - `workloads`: the controllers of pods, whose missing pods are in `manifests`.
    - `custom_objects`: custom resources of kinds that are not modelled.
    - `namespaces`: labels by namespace.
    - `config_maps`: MindCluster's health reports and Volcano's configuration.
    - `gang_records`: what each gang scheduler has published of its victims.
    - `raws`: the original JSON of nodes and unbound pods (or their templates), if requested.
    - `sources`: the location of each object, by `Node/name`, `Pod/namespace/name` and so on.
    - `counts`, `ignored`: the number of all objects and of unused objects, by kind.
    - `listed_kinds`: the kinds that were listed in full, even if empty: in a live cluster, or by a
      typed list such as `RuntimeClassList`.
    - `notes`: messages about input that was skipped intentionally.
    """

    nodes: tuple[Node, ...] = ()
    pods: tuple[Pod, ...] = ()
    manifests: tuple[Pod, ...] = ()
    admission: ApiAdmission = ApiAdmission()
    daemon_sets: tuple[DaemonSet, ...] = ()
    workloads: Mapping[WorkloadKey, WorkloadEntry] = {}
    custom_objects: tuple[CustomObject, ...] = ()
    storage: StorageObjects = StorageObjects()
    device_objects: DraObjects = DraObjects()
    pod_selectors: PodSelectors = PodSelectors()
    namespaces: Mapping[str, Mapping[str, str]] = {}
    budgets: tuple[DisruptionBudget, ...] = ()
    quotas: tuple[NamespaceQuota, ...] = ()
    pod_groups: tuple[PodGroup, ...] = ()
    priority_classes: tuple[tuple[str, int], ...] = ()
    queues: tuple[Queue, ...] = ()
    groups: tuple[NodeGroup, ...] = ()
    pool_objects: tuple[pool_kinds.PoolObject, ...] = ()
    priorities: PriorityRules | None = None
    profiles: tuple[DeviceProfile, ...] = ()
    device_config: Mapping[str, object] | None = None
    scheduler: configurations.LoadedSchedulerConfig | None = None
    config_maps: tuple[ConfigMap, ...] = ()
    gang_records: tuple[PublishedRecords, ...] = ()
    raws: Mapping[str, msgspec.Raw] = {}
    sources: Mapping[str, str] = {}
    problems: tuple[InputProblem, ...] = ()
    notes: tuple[str, ...] = ()
    assumptions: Mapping[str, Assumption] = {}
    """The notes that are shown only if the answer uses them."""
    counts: Mapping[str, int] = {}
    ignored: Mapping[str, int] = {}
    listed_kinds: frozenset[str] = frozenset()
    forbidden_kinds: frozenset[str] = frozenset()
    """The kinds that the cluster refused to list, so that it may have more of them than the input."""
    has_all_kinds: bool = False
    """Every kind was listed, so an object that a claim refers to and that is absent does not exist."""
    has_own_extender: bool = False
    """The scheduler's extender is Springtide's, which unlike HAMi's also uses stock device plugins."""
    kueue: KueueObjects | None = None
    """Kueue's objects, if there are any."""
    kueue_config: KueueConfig | None = None
    hyper_nodes: tuple[HyperNode, ...] = ()
    provisioning_requests: tuple[ProvisioningRequest, ...] = ()
    capacity_buffers: tuple[CapacityBuffer, ...] = ()
    pod_templates: tuple[PodTemplate, ...] = ()
    """PodTemplates, and the templates of the workloads that buffers refer to."""
    prices: PriceSettings = PriceSettings()
    """What the command's flags say about prices."""
    held_jobs: tuple[HeldJob, ...] = ()
    suspended_pods: frozenset[str] = frozenset()
    """The keys of the pods that suspended workloads would create."""
    owed_labels: Mapping[str, str] = {}
    """The booking that each of these pods really selects, by key. No node with it has room."""
    rollouts: tuple[Rollout, ...] = ()
    """The updates that replace pods. Both the old and the new ones are in this input."""
    phases: Mapping[str, tuple[JobPhase, ...]] = {}
    """The phases of the workloads whose new pods do not all run together, by label."""
    unknown_appliers: tuple[str, ...] = ()
    """The labels of the updates whose result depends on who applies them."""
    other_readings: tuple[DecodedInput, ...] = ()
    """The decoded objects with the other results of these updates."""
    empty_files: tuple[str, ...] = ()
    """The named files without any document."""
    is_live: bool = False
    """A cluster was read, perhaps besides files."""
    only_namespaces: frozenset[str] = frozenset()
    """If there are any, the pods and workloads of no others were listed. See `other_namespaces`."""
    events: Mapping[str, tuple[InputEvent, ...]] = {}
    """The latest events of each reason and component, newest first, by the name of its object."""
    node_claims: tuple[NodeClaim, ...] = ()
    scale_ups: Mapping[str, ScaleUpStatus] = {}
    """By node group, once the groups are resolved."""
    scale_down_settings: Mapping[str, ScaleDownSettings] = {}
    """By node group, for the groups whose nodes Springtide's autoscaler removes."""
    read_at_s: float = 0.0
    """When the cluster was read, in Unix seconds; 0 for a dump. See `present_s`."""
    heartbeats: Mapping[str, float] = {}
    """The latest heartbeat of each node that has one, by that node's clock."""

    @property
    def has_stages(self) -> bool:
        """Return whether some manifests or new pods may exist only before or after others."""
        return bool(self.phases) or any(item.hook for item in self.admission.submitted)

    @property
    def capacity_objects(self) -> tuple[ProvisioningRequest | CapacityBuffer, ...]:
        """Return the requests and the buffers."""
        return (*self.provisioning_requests, *self.capacity_buffers)


def decode(
    sources: Sequence[InputSource],
    *,
    keeps_raws: bool = False,
    with_preferences: bool = False,
    with_queued_pods: bool = True,
    with_held_pods: bool = True,
    namespace: str = "",
) -> DecodedInput:
    """Decode all sources, or raise a DocumentError.

    `keeps_raws` is slower, because lists cannot be decoded in one pass. `with_preferences` also
    reads images and preferred affinity. `with_queued_pods` adds the pods of Kueue's Workloads whose
    job is not in the input. Without `with_held_pods`, the pods of `held_jobs` are only named, which
    is all that `plan` needs. `namespace` is that of the manifests that name none.
    """
    decoder = InputDecoder(
        keeps_raws=keeps_raws, with_preferences=with_preferences, namespace=namespace
    )
    decoder.reader.read(sources)
    return decoder.finish(with_queued_pods=with_queued_pods, with_held_pods=with_held_pods)


def admit(
    decoded: DecodedInput,
    *,
    cluster: DecodedInput | None = None,
    dry_runs: Mapping[ManifestTemplate, DryRunResult] | None = None,
) -> DecodedInput:
    """Take the manifests through admission; `decode` has done so with what its sources show.

    `cluster` is another input to which they would be applied, and `dry_runs` has the responses of
    its API server. The result's storage includes the cluster's.
    """
    objects, storage = decoded.admission.objects, decoded.storage
    listed, stored_pods = decoded.listed_kinds, decoded.pods
    if cluster is not None:
        objects = cluster.admission.objects.updated(objects)
        storage = cluster.storage.with_manifests(storage)
        listed, stored_pods = cluster.listed_kinds, cluster.pods
    if not (decoded.manifests or decoded.admission.rejections):
        return replace(decoded, storage=storage)
    # Imported late to keep start-up fast for inputs without manifests.
    from springtide.wire.k8s.pod_admission.manifests import admit_manifests  # noqa: PLC0415

    objects = replace(objects, complete_kinds=objects.complete_kinds | listed)
    manifests, admission, storage = admit_manifests(
        decoded.manifests,
        replace(decoded.admission, objects=objects),
        stored_pods=stored_pods,
        storage=storage,
        dry_runs=dry_runs or {},
    )
    return replace(decoded, manifests=manifests, admission=admission, storage=storage)


def _with_jobs(decoded: DecodedInput) -> DecodedInput:
    jobs = find_jobs(decoded.workloads, (*decoded.pods, *decoded.manifests))
    pods, manifests = decoded.pods, decoded.manifests
    if jobs:
        pods, manifests = with_marks(pods, jobs), with_marks(manifests, jobs)
    if tops := find_top_owners(decoded.workloads, decoded.custom_objects, (*pods, *manifests)):
        pods, manifests = with_marks(pods, tops, TOP_MARK), with_marks(manifests, tops, TOP_MARK)
    return replace(decoded, pods=pods, manifests=manifests)


class _Header(msgspec.Struct, frozen=True, rename="camel"):
    """The fields needed to dispatch an object."""

    api_version: str = ""
    kind: str = ""
    items: msgspec.Raw = ABSENT


_EMPTY_HEADER: Final = _Header()
_HEADER: Final = msgspec.json.Decoder(_Header)
_ITEMS: Final = msgspec.json.Decoder(tuple[msgspec.Raw, ...])
_ARRAY: Final = re.compile(rb"\s*\[")
_NO_KIND: Final = "kind is missing; add apiVersion and kind."


class InputDecoder:
    """`decode` in steps: pass sources to `reader.read` as they arrive, then call `finish`."""

    def __init__(
        self,
        *,
        keeps_raws: bool = False,
        with_preferences: bool = False,
        namespace: str = "",
    ) -> None:
        self.reader = DocumentReader(self._add_document)
        self._manifests = ManifestCollector(namespace)
        self._keeps_raws = keeps_raws
        self._objects = ObjectCollector(keeps_raws=keeps_raws, with_preferences=with_preferences)
        self._config_maps: list[ConfigMap] = []
        self._gang_records: list[PublishedRecords] = []
        self._has_own_extender = False
        self._custom = CustomResourceCollector()
        self._pool_objects: list[pool_kinds.PoolObject] = []
        self._device_config: Mapping[str, object] | None = None
        self._scheduler: configurations.LoadedSchedulerConfig | None = None
        self._kueue_config: KueueConfig | None = None
        self._priorities: PriorityRules | None = None
        self._listed_kinds: set[str] = set()
        self._events: dict[str, tuple[InputEvent, ...]] = {}
        self._read_at_s = 0.0
        self._forbidden_kinds: set[str] = set()

    @property
    def has_objects(self) -> bool:
        return any(self._objects.read_counts.values())

    @property
    def describes_cluster(self) -> bool:
        """Return whether nodes, stored pods, or groups that need no node as a model have been read."""
        objects, groups = self._objects, self._custom.groups.values()
        if objects.nodes or any(pod.created for pod in objects.pods.values()):
            return True
        if groups and all(group.template for group in groups):
            return True
        return not all(pool_kinds.only_annotates(kind) for kind, _, _ in self._pool_objects)

    @property
    def needs_namespace(self) -> bool:
        """Return whether a manifest without a namespace has been read."""
        return self._manifests.needs_namespace

    @property
    def deployment_namespaces(self) -> list[str]:
        """Return the namespaces in which manifests that have been read may update a Deployment."""
        entries = self._objects.workloads.values()
        return sorted(
            {e.key.namespace for e in entries if e.key.kind == "Deployment" and not e.uid}
        )

    @property
    def updating_namespaces(self) -> list[str]:
        """Return the namespaces in which the gang scheduler has pending pods of an update."""
        pods, schedulers = self._objects.pods.values(), (GANG_SCHEDULER, VOLCANO_SCHEDULER)
        unbound = [pod for pod in pods if not pod.node_name]
        if not any(pod.spec.scheduler_name in schedulers for pod in unbound):
            return []
        revisions: dict[tuple[str, str], set[str]] = {}
        growing = set()
        for pod in pods:
            revision = pod.labels.get(HASH_LABEL)
            if revision and pod.owner and pod.spec.scheduler_name in schedulers:
                deployment = pod.namespace, pod.owner.name.removesuffix(revision)
                revisions.setdefault(deployment, set()).add(revision)
                if not pod.node_name:
                    growing.add(deployment)
        return sorted({key[0] for key in growing if len(revisions[key]) > 1})

    def start_from(self, watched: ObjectCollector) -> None:
        """Take nodes and pods that are decoded already. Call it before reading any source."""
        self._objects.start_from(watched)

    def with_sources(self, sources: Sequence[InputSource]) -> InputDecoder:
        """Return a decoder that has also read these sources. This one stays as it is."""
        other = fork(self)
        other.reader.read(sources)
        return other

    def finish(
        self,
        *,
        with_queued_pods: bool = True,
        with_held_pods: bool = True,
        returned: Mapping[str, bytes] | None = None,
    ) -> DecodedInput:
        """Return the input. It may be asked again, with what a dry run has `returned` by label."""
        submitted = tuple(self._manifests.manifests())

        def finished(reading: int) -> ObjectCollector:
            objects = fork(self._objects) if self._objects.has_workload_manifests else self._objects
            objects.finish(
                self._kueue_config,
                with_queued_pods=with_queued_pods,
                with_held_pods=with_held_pods,
                applying=Applying(reading, returned or {}),
            )
            return objects

        first = finished(0)
        readings = first.applied.readings if first.applied else {}
        others = map(finished, range(1, max(readings.values(), default=0)))
        return replace(
            self._to_input(first, submitted),
            unknown_appliers=tuple(readings),
            other_readings=tuple(self._to_input(objects, submitted) for objects in others),
        )

    def _to_input(
        self, objects: ObjectCollector, submitted: tuple[ManifestObject, ...]
    ) -> DecodedInput:
        custom = self._custom
        records: dict[str, Any] = {
            field: tuple(by_key.values()) for field, by_key in objects.records.items()
        }
        profiles, problems = custom.usable_profiles(records["nodes"])
        decoded = DecodedInput(
            **records,
            pods=tuple(objects.pods.values()),
            manifests=tuple(objects.manifests.values()),
            admission=replace(
                objects.admission,
                submitted=submitted,
                rejections=objects.rejections | self._manifests.rejections(),
            ),
            rollouts=tuple(objects.rollouts),
            phases=objects.phases,
            empty_files=tuple(self.reader.empty),
            daemon_sets=tuple(objects.daemon_sets.values()),
            workloads=objects.workloads,
            custom_objects=tuple(objects.custom_objects),
            storage=objects.storage,
            device_objects=objects.device_objects,
            pod_selectors=objects.pod_selectors,
            namespaces=objects.namespaces,
            pod_groups=objects.pod_groups,
            priority_classes=objects.priorities,
            groups=tuple(custom.groups.values()),
            pool_objects=tuple(self._pool_objects),
            priorities=self._priorities,
            profiles=profiles,
            device_config=self._device_config,
            scheduler=self._scheduler,
            has_own_extender=self._has_own_extender,
            kueue=objects.kueue,
            held_jobs=tuple(objects.held_jobs),
            suspended_pods=frozenset(objects.suspended_pods),
            kueue_config=self._kueue_config,
            config_maps=tuple(self._config_maps),
            gang_records=tuple(self._gang_records),
            raws=objects.raws,
            sources={**objects.sources, **custom.sources},
            problems=(*self.reader.problems, *objects.problems, *custom.problems, *problems),
            notes=(*self.reader.notes, *objects.notes, *_notes(objects.ignored)),
            counts=dict(sorted((objects.read_counts + objects.ignored).items())),
            ignored=dict(sorted(objects.ignored.items())),
            listed_kinds=frozenset(self._listed_kinds - {""}),
            forbidden_kinds=frozenset(self._forbidden_kinds),
            events=self._events,
            read_at_s=self._read_at_s,
            heartbeats={name: parse_timestamp(at) for name, at in objects.heartbeats.items()},
        )
        return _with_jobs(admit(decoded))

    def _add_document(self, data: bytes, origin: Origin) -> int:
        """Decode a list in one pass if possible, else dispatch by kind. Return its item count."""
        if _ARRAY.match(data):
            for index, item in enumerate(_ITEMS.decode(data)):
                self._route(item, replace(origin, path=(index,)))
            return 0
        if self._keeps_raws:
            return self._route(data, origin)
        try:
            listed = list_decoder(data).decode(data)
        except msgspec.ValidationError:
            return self._route(data, origin)
        if not listed.kind.endswith("List"):
            return self._route(data, origin)
        item_kind = listed.kind.removesuffix("List")
        self._listed_kinds.add(item_kind)
        items, count = deque(listed.items), len(listed.items)
        del listed
        nodes = len(self._objects.nodes)

        def add_manifest(item: msgspec.Raw, index: int) -> None:
            self._route(item, origin.item(index), inherited=_Header(kind=item_kind))

        self._objects.drain_items(items, origin.label, data, origin.first_item, add_manifest)
        if len(self._objects.nodes) > nodes:
            self._manifests.add_node(origin)
        return count

    def _route(
        self, data: bytes | msgspec.Raw, origin: Origin, *, inherited: _Header = _EMPTY_HEADER
    ) -> int:
        header = self._header(data, origin)
        kind, version = header.kind or inherited.kind, header.api_version or inherited.api_version
        group = group_of(version)
        if kind.endswith("List") and bytes(header.items):
            return self._add_items(header, origin)
        data = self._manifests.add(data, header.api_version, kind, origin)
        if is_supported_kind(group, kind):
            self._objects.add_raw(
                data, group=group, kind=kind, source=origin.label, at=origin.field_path
            )
        elif group == GROUP or (kind in KINDS and not version):
            self._objects.read_counts[kind] += 1
            self._custom.add(
                _with_type_meta(without_nulls(decode_untyped(data)), kind, version), kind, origin
            )
        else:
            self._add_other_kind(data, group, kind, origin)
        return 0

    def _header(self, data: bytes | msgspec.Raw, origin: Origin) -> _Header:
        try:
            return _HEADER.decode(data)
        except msgspec.ValidationError as error:
            if _may_be_unrelated(origin):
                return _EMPTY_HEADER
            reason = "expected an object with a kind, or a List of such objects."
            raise origin.error((), reason) from error

    def _add_items(self, header: _Header, origin: Origin) -> int:
        # The items of a NodeList carry no kind of their own.
        kind = header.kind.removesuffix("List")
        self._listed_kinds.add(kind)
        inherited = _Header(api_version=header.api_version if kind else "", kind=kind)
        items = _ITEMS.decode(header.items) if is_present(header.items) else ()
        for index, item in enumerate(items):
            self._route(item, origin.item(index), inherited=inherited)
        return len(items)

    def _add_other_kind(
        self, data: bytes | msgspec.Raw, group: str, kind: str, origin: Origin
    ) -> None:
        match group, kind:
            case configurations.SCHEDULER_GROUP, configurations.SCHEDULER_KIND:
                self._objects.read_counts[kind] += 1
                self._add_scheduler(bytes(data), origin)
            case kueue_keys.CONFIG_GROUP, kueue_keys.CONFIG_KIND:
                self._objects.read_counts[kind] += 1
                self._add_kueue_config(bytes(data), origin)
            case "" | "events.k8s.io", "Event":
                from springtide.wire.k8s.input_events import add_event  # noqa: PLC0415 - rarely needed

                self._objects.read_counts[kind] += 1
                add_event(self._events, data)
            case snapshot_marker.GROUP, snapshot_marker.TIME_KIND:
                marker = decode_untyped(data)
                self._read_at_s = max(self._read_at_s, snapshot_marker.read_time(marker))
                self._forbidden_kinds.update(snapshot_marker.read_forbidden_kinds(marker))
            case _ if pool_kinds.is_pool_kind(group, kind):
                self._objects.read_counts[kind] += 1
                self._pool_objects.append((kind, decode_untyped(data), origin.with_json_lines()))
            case "", "ConfigMap" if self._add_config_map(decode_untyped(data), origin):
                self._objects.read_counts[kind] += 1
            case _, "":
                self._add_kindless(decode_untyped(data), origin)
            case _:
                self._objects.add_unknown(
                    data, group=group, kind=kind, source=origin.label, at=origin.field_path
                )

    def _add_kindless(self, value: object, origin: Origin) -> None:
        if isinstance(value, dict) and configurations.is_device_config(value):
            self._add_device_config(value, origin)
        elif pools := list(pool_kinds.cloud_objects(value, origin.with_json_lines())):
            self._objects.read_counts.update(kind for kind, _, _ in pools)
            self._pool_objects += pools
        elif _may_be_unrelated(origin) and not may_hold_workload(msgspec.json.encode(value)):
            self.reader.skip(origin.source)
        elif origin.path or origin.is_discovered:
            message = f"{_NO_KIND} The object is skipped."
            self.reader.block(origin.label, origin.field_path or "document", message, field="kind")
        else:
            raise origin.error((), _NO_KIND)

    def _add_config_map(self, value: Any, origin: Origin) -> bool:
        """Decode the configurations in a ConfigMap, and return whether it had any."""
        if pool_kinds.is_autoscaler_status(value):
            self._pool_objects.append(("ConfigMap", value, origin))
            return True
        name = raw_object_name("ConfigMap", value, origin.field_path)
        if is_gang_status(value):
            try:
                self._gang_records += decode_published(value)
            except MalformedObjectError as error:
                self._objects.problem(origin.label, name, error)
            return True
        # It is listed by its name in every namespace, so it must configure nothing else.
        if name.endswith(f"/{GANG_CONFIG_MAP}"):
            return self._add_gang_config_map(value, name, origin)
        has_config = self._add_priorities(value, name, origin)
        has_config |= self._add_gang_config_map(value, name, origin)
        for key, text in configurations.embedded_configs(value):
            inner = f"{origin.label} ({name}, {key})"
            try:
                embedded = yaml.load_documents(text.encode(), inner)
            except MalformedDocumentError as error:
                self._objects.problem(
                    origin.label, name, MalformedObjectError(f'data["{key}"]', str(error))
                )
                if kueue_keys.CONFIG_GROUP in text:
                    self._add_kueue_config(b"[]", origin)
                continue
            for document in embedded:
                has_config |= self._add_embedded(document, inner)
            if configurations.SCHEDULER_KIND in text and configurations.is_own_config_map(value):
                self._has_own_extender = True
        return has_config

    def _add_gang_config_map(self, value: Any, name: str, origin: Origin) -> bool:
        if not is_gang_config_map(value):
            return False
        try:
            self._config_maps.append(decode_config_map(msgspec.json.encode(value)))
            self._objects.sources[name] = origin.label
        except MalformedObjectError as error:
            self._objects.problem(origin.label, name, error)
        return True

    def _add_priorities(self, value: Any, name: str, origin: Origin) -> bool:
        text = priorities.text_of(value)
        if text is None:
            return False
        try:
            rules = priorities.read(text)
        except MalformedObjectError as error:
            self._objects.problem(origin.label, name, error)
            return True
        self._priorities = self._priorities or rules
        if self._priorities != rules:
            reason = (
                "a second priority configuration differs; the first one is used. Pass only one."
            )
            self._objects.problem(
                origin.label, name, MalformedObjectError(priorities.FIELD, reason)
            )
        return True

    def _add_embedded(self, document: yaml.YamlDocument, source: str) -> bool:
        origin, value = Origin(source=source, document=document), document.value
        if not isinstance(value, dict):
            return False
        if value.get("kind") == configurations.SCHEDULER_KIND:
            self._add_scheduler(msgspec.json.encode(value), origin)
            return True
        if group_of(str(value.get("apiVersion"))) == kueue_keys.CONFIG_GROUP:
            self._add_kueue_config(msgspec.json.encode(value), origin)
            return True
        if configurations.is_device_config(value):
            self._add_device_config(value, origin)
            return True
        return False

    def _add_kueue_config(self, data: bytes, origin: Origin) -> None:
        # Imported late to keep start-up fast.
        from springtide.wire.k8s.kueue.config import merge_config  # noqa: PLC0415

        self._kueue_config, error = merge_config(self._kueue_config, data)
        if error is not None:
            self._objects.problem(origin.label, "Kueue's Configuration", error)

    def _add_scheduler(self, data: bytes, origin: Origin) -> None:
        # Imported late to keep start-up fast.
        from springtide.wire import kubescheduler  # noqa: PLC0415

        loaded = kubescheduler.read(data, origin=origin)
        if self._scheduler is None:
            self._scheduler = loaded
        elif self._scheduler.configuration != loaded.configuration:
            reason = (
                "a second scheduler configuration differs; the first one is used, from "
                f"{self._scheduler.origin.label}. Pass only one."
            )
            name = configurations.SCHEDULER_KIND
            self._objects.problem(origin.label, name, MalformedObjectError("", reason))

    def _add_device_config(self, value: Mapping[str, object], origin: Origin) -> None:
        if self._device_config is None:
            self._device_config = value
            self._objects.sources[DEVICE_CONFIG] = origin.label
        elif self._device_config != value:
            reason = "a second device configuration differs; the first one is used. Pass only one."
            self._objects.problem(origin.label, DEVICE_CONFIG, MalformedObjectError("", reason))


def _may_be_unrelated(origin: Origin) -> bool:
    """Return whether a value is neither in a file that the user named nor in a Kubernetes list."""
    return origin.is_discovered and "items" not in origin.path


def _with_type_meta(value: object, kind: str, version: str) -> object:
    """Add the apiVersion and kind that an item inherits from its list."""
    type_meta = {"apiVersion": version, "kind": kind} if version else {}
    return {**type_meta, **value} if isinstance(value, dict) else value


def _notes(ignored: Mapping[str, int]) -> tuple[str, ...]:
    count = ignored.get("CronJob", 0)
    if not count:
        return ()
    subject = "1 CronJob is" if count == 1 else f"{count} CronJobs are"
    return (f"{subject} ignored; to plan for a run, pass its manifest.",)


def in_listed_order(decoded: DecodedInput) -> DecodedInput:
    """Order nodes and pods as the API server lists them, so that ties are always broken alike."""
    return replace(
        decoded,
        nodes=tuple(sorted(decoded.nodes, key=attrgetter("name"))),
        pods=tuple(sorted(decoded.pods, key=attrgetter("namespace", "name"))),
    )
