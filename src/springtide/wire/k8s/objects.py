"""Collects the API objects of an input.

A list of supported kinds is decoded in one typed pass. If that fails, its items are decoded
individually, so an invalid object does not affect the others. Invalid objects become an
`InputProblem`, and unused kinds are counted.
"""

from collections import Counter, deque
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from functools import cache, partial
from typing import TYPE_CHECKING, Any, Final

import msgspec
from msgspec.structs import replace

from springtide.base import kueue_keys
from springtide.model import gang
from springtide.model.capacity_request import TemplateRef
from springtide.model.disruption import DisruptionBudget
from springtide.model.gang import GANG_SCHEDULER
from springtide.model.kubernetes_version import newest_minor
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.pod_selectors import PodSelectors
from springtide.model.problem import InputProblem, Reach
from springtide.model.quotas import NamespaceQuota
from springtide.model.resource_claims import DraObjects
from springtide.model.storage import StorageObjects
from springtide.model.workload import DaemonSet
from springtide.wire.errors import InvalidDocumentError, MalformedObjectError
from springtide.wire.k8s import schema
from springtide.wire.k8s.admission_collector import AdmissionCollector
from springtide.wire.k8s.admission_input import ApiAdmission, Applying, ManifestTemplate
from springtide.wire.k8s.capacity_requests import SCALABLE_GROUPS, workload_template
from springtide.wire.k8s.class_admission import apply_classes, resolve_priority
from springtide.wire.k8s.custom_objects import CustomObject, to_custom_object
from springtide.wire.k8s.decode_cache import DecodeCache, decode_typed, decode_untyped
from springtide.wire.k8s.dra import COMPUTE_DOMAIN, DraCollector
from springtide.wire.k8s.helm_hooks import is_recreated
from springtide.wire.k8s.kinds import (
    API_KINDS,
    CUSTOM_DECODER,
    DECODERS,
    KINDS_BY_SCHEMA,
    Object,
    group_of,
    is_supported_kind,
    name_of,
    raw_object_name,
)
from springtide.wire.k8s.metadata import to_owner
from springtide.wire.k8s.pod_groups import PodGroup, PodGroupCollector
from springtide.wire.k8s.pod_selectors import SelectorCollector
from springtide.wire.k8s.pods import is_manifest, to_pod
from springtide.wire.k8s.reach import reach_of, reach_of_object, reach_of_workload
from springtide.wire.k8s.resource_quotas import ResourceQuota
from springtide.wire.k8s.storage import StorageCollector
from springtide.wire.k8s.storage_schema import StorageClass
from springtide.wire.k8s.workload_collector import CONFLICT, WorkloadCollector, unsupported_kind
from springtide.wire.k8s.workloads import (
    CRON_JOB,
    Replicated,
    WorkloadEntry,
    WorkloadKey,
    kind_of,
    namespace_of,
    revision_of,
    to_daemon_set,
)
from springtide.wire.validation import without_nulls

if TYPE_CHECKING:
    from springtide.model.kueue import HeldJob, KueueConfig, KueueObjects, Workload
    from springtide.wire.k8s.controllers.applied import AppliedObjects
    from springtide.wire.k8s.controllers.desired import JobPhase
    from springtide.wire.k8s.controllers.expansion import WorkloadExpander
    from springtide.wire.k8s.controllers.missing import MissingPods
    from springtide.wire.k8s.controllers.rollouts import Rollout

PODS_MAX: Final = 300_000
"""The limit on the pods of one input, including those that workloads would create."""
NODES_MAX: Final = 30_000
_LIMITS: Final = {"Pod": PODS_MAX, "Node": NODES_MAX}
_KUEUE_KINDS: Final = frozenset(kind.key for kind in API_KINDS if kind.group == kueue_keys.GROUP)
_KAI_KINDS: Final = frozenset(kind.key for kind in API_KINDS if kind.field == "custom_objects")
# A manifest of these replaces the stored object, whichever is read first.
_UPDATED_FIELDS: Final = frozenset({"capacity_buffers", "pod_templates"})
_UNKNOWN_REACH: Final = Reach()
_SKIPPED: Final = "The object is skipped."
_SCALERS: Final = frozenset(
    {("autoscaling", "HorizontalPodAutoscaler"), ("keda.sh", "ScaledObject")}
)
_LIKELIEST: Final = Applying()


class _RawList(msgspec.Struct, frozen=True):
    items: tuple[msgspec.Raw, ...]


class _TemplateSpec(msgspec.Struct, frozen=True):
    template: msgspec.Raw = msgspec.Raw(b"{}")


class _Templated(msgspec.Struct, frozen=True):
    spec: _TemplateSpec = _TemplateSpec()


_TEMPLATED: Final = msgspec.json.Decoder(_Templated)
_Json = Callable[[], msgspec.Raw]
"""Returns an object's JSON. Few objects need it, and finding it in a list takes another pass."""


def _no_json() -> msgspec.Raw:
    return msgspec.Raw(b"{}")


class ObjectCollector:
    """Decoded objects by name.

    `records` holds the kinds that have a converter, by their field of `DecodedInput`. With
    `keeps_raws`, `raws` holds the JSON of nodes, unbound pods and workloads. Scoring fields are
    decoded only `with_preferences`.
    """

    def __init__(self, *, keeps_raws: bool = False, with_preferences: bool = False) -> None:
        self._keeps_raws = keeps_raws
        self.raws: dict[str, msgspec.Raw] = {}
        self.cache = DecodeCache(with_preferences=with_preferences)
        self.records: dict[str, dict[str, Any]] = {
            kind.field: {} for kind in API_KINDS if kind.convert is not None
        }
        self.nodes: dict[str, Node] = self.records["nodes"]
        self.budgets: dict[str, DisruptionBudget] = self.records["budgets"]
        self.quotas: dict[str, NamespaceQuota] = self.records["quotas"]
        self.queues = self.records["queues"]
        self.pods: dict[str, Pod] = {}
        self.manifests: dict[str, Pod] = {}
        self.daemon_sets: dict[str, DaemonSet] = {}
        self.custom_objects: list[CustomObject] = []
        self.kueue: KueueObjects | None = None
        self.held_jobs: list[HeldJob] = []
        self.suspended_pods: set[str] = set()
        self.rollouts: list[Rollout] = []
        self.phases: dict[str, tuple[JobPhase, ...]] = {}
        self.applied: AppliedObjects | None = None
        self._scalers: list[tuple[str, Any]] = []
        self.rejections: dict[str, str] = {}
        self._held_workloads: Mapping[str, Workload] = {}
        self._kueue_items: list[CustomObject] = []
        self.sources: dict[str, str] = {}
        self.problems: list[InputProblem] = []
        self.notes: list[str] = []
        self.heartbeats: dict[str, str] = {}
        self.read_counts: Counter[str] = Counter()
        self.ignored: Counter[str] = Counter()
        self._storage = StorageCollector(self.rejections)
        self._devices = DraCollector(self.rejections)
        self._selectors = SelectorCollector()
        self._gangs = PodGroupCollector()
        self._add_by_field: dict[str, Callable[[Any], bool]] = {
            "storage": self._storage.add,
            "device_objects": self._devices.add,
            "pod_selectors": self._selectors.add,
            "pod_groups": self._gangs.add,
        }
        self._workloads = WorkloadCollector()
        self._pod_groups: list[gang.PodGroup] = []
        self._unnamed: list[tuple[Any, str, _Json]] = []
        self._admission = AdmissionCollector(self.cache)
        self.namespaces = self._admission.namespaces
        self.runtime_users = self._admission.runtime_users
        self._manifest_json: dict[str, _Json] = {}
        self._workload_json: dict[tuple[str, bool], _Json] = {}
        self._cron_jobs: list[tuple[str, msgspec.Raw, str]] = []
        self._templates: dict[str, ManifestTemplate] = {}
        self._suffixes: dict[str, str] = {}
        self._daemon_specs: dict[str, schema.PodSpec] = {}

    def drain_items(
        self,
        items: deque[Object],
        source: str,
        data: bytes,
        first: int = 0,
        add_manifest: Callable[[msgspec.Raw, int], None] | None = None,
    ) -> None:
        """Add the items of a list, and release each, so that later records reuse its memory.

        `first` is the index of the first item, if these are only a part of the list. An item
        that may be a manifest goes to `add_manifest` instead, with its position among these.
        """
        raws = cache(lambda: msgspec.json.decode(data, type=_RawList).items)

        def item_json(index: int) -> msgspec.Raw:
            return raws()[index] if data else _no_json()

        for index in range(len(items)):
            obj = items.popleft()
            if not obj.metadata.uid and add_manifest and _may_be_manifest(obj):
                add_manifest(item_json(index), index)
                continue
            if isinstance(obj, schema.Pod) and obj.api_version in {"v1", ""} and obj.metadata.name:
                self._count("Pod", source)
                name = f"Pod/{namespace_of(obj.metadata)}/{obj.metadata.name}"
                raw = _no_json if obj.metadata.uid else partial(item_json, index)
                self._store(obj, source, name, raw)
                continue
            kind, group = type(obj).__name__, group_of(obj.api_version)
            location = f"items[{first + index}]"
            if (group, kind) in DECODERS or not obj.api_version:
                self._add(obj, kind, source, location, partial(item_json, index))
            elif data:
                # Another API has a kind of this name, such as Volcano's Job: decode it again.
                add = self.add_raw if is_supported_kind(group, kind) else self.add_unknown
                add(item_json(index), group=group, kind=kind, source=source, at=location)
            else:
                self.ignore(kind)

    def add_raw(
        self, raw: bytes | msgspec.Raw, *, group: str, kind: str, source: str, at: str
    ) -> None:
        """Decode and add one object; `at` locates it if it has no name."""
        obj: Object
        try:
            if (decoder := DECODERS.get((group, kind))) is not None:
                obj = decode_typed(raw, decoder)
            else:
                obj = replace(decode_typed(raw, CUSTOM_DECODER), api_version=f"{group}/", kind=kind)
        except MalformedObjectError as error:
            self._count(kind, source)
            self._skip(raw, kind, source, at, error)
        else:
            if isinstance(obj, PodGroup) and not obj.api_version:
                # List items may omit apiVersion, which distinguishes the three PodGroup APIs.
                obj = replace(obj, api_version=f"{group}/")
            self._add(obj, kind, source, at, partial(msgspec.Raw, raw))

    def add_unknown(
        self, raw: bytes | msgspec.Raw, *, group: str, kind: str, source: str, at: str
    ) -> None:
        """Count an object of a kind that is not read; report it if it is misspelt or runs pods."""
        if (group, kind) in _KUEUE_KINDS:
            self._add_kueue(raw, kind, source, at)
            return
        if (group, kind) == CRON_JOB and self._add_cron_job(raw, source, at):
            return
        if (group, kind) == COMPUTE_DOMAIN and self._add_compute_domain(raw, source):
            return
        # Imported late to keep start-up fast.
        from springtide.wire.k8s import unknown_workloads  # noqa: PLC0415

        counts = self.read_counts if (group, kind) in _KAI_KINDS else self.ignored
        counts[kind] += 1
        if (group, kind) in _SCALERS:
            value = without_nulls(decode_untyped(raw))
            self._scalers.append((raw_object_name(kind, value, at), value))
        if (group, kind) == ("", "ServiceAccount"):
            with suppress(MalformedObjectError):
                metadata = decode_typed(raw, CUSTOM_DECODER).metadata
                self._admission.add_service_account(metadata, source)
        error = unknown_workloads.misspelling(group, kind)
        if error is None and (item := to_custom_object(raw, group=group, kind=kind, source=source)):
            self.custom_objects.append(item)
        is_suspect = error is None and unknown_workloads.may_run_pods(bytes(raw))
        if is_suspect and unknown_workloads.runs_pods(kind, decode_untyped(raw).get("spec")):
            try:
                obj = replace(decode_typed(raw, CUSTOM_DECODER), kind=kind)
                self._add_unsupported(obj, group, source)
            except MalformedObjectError:
                error = unsupported_kind(kind)
        if error is not None:
            self._skip(raw, kind, source, at, error)

    def _add_compute_domain(self, raw: bytes | msgspec.Raw, source: str) -> bool:
        """Return False for a stored one, whose template is stored too, and for a malformed one."""
        group, kind = COMPUTE_DOMAIN
        item = to_custom_object(raw, group=group, kind=kind, source=source)
        if item is None or not item.is_manifest:
            return False
        is_read = self._devices.add_compute_domain(item.resource.metadata, item.spec)
        if is_read:
            self._count(kind, source)
        return is_read

    def _add_unsupported(self, obj: schema.CustomResource, group: str, source: str) -> None:
        """Evaluate the pod templates of a manifest. Raises MalformedObjectError."""
        # Imported late to keep start-up fast.
        from springtide.wire.k8s.controllers import fields, other_kinds  # noqa: PLC0415

        metadata = obj.metadata
        if (
            metadata.uid
            or "." not in group
            or not any(other_kinds.pod_templates(fields.to_field(obj)["spec"]))
        ):
            self._workloads.unsupported.append((source, obj))
            return
        name = metadata.name or f"{metadata.generate_name}new"
        named = replace(obj, metadata=replace(metadata, name=name))
        self._workloads.add(named, source, (group, obj.kind))
        self.sources[name_of(named, "")] = source
        self.custom_objects = [item for item in self.custom_objects if item.resource != obj]

    def _add_cron_job(self, raw: bytes | msgspec.Raw, source: str, at: str) -> bool:
        """Keep a CronJob until `finish`. Return False for a stored one, which needs no room."""
        name = raw_object_name("CronJob", without_nulls(decode_untyped(raw)), at)
        try:
            if decode_typed(raw, CUSTOM_DECODER).metadata.uid:
                self._workload_json[name, False] = partial(msgspec.Raw, raw)
                return False
            self._cron_jobs.append((name, msgspec.Raw(raw), source))
        except MalformedObjectError as error:
            self.problem(source, name, error, is_blocking=True)
        self._count("CronJob", source)
        return True

    def _add_next_run(
        self, applied: AppliedObjects, name: str, raw: msgspec.Raw, source: str
    ) -> None:
        # Imported late to keep start-up fast.
        from springtide.wire.k8s.controllers import cron, fields  # noqa: PLC0415

        stored = self._workload_json.get((name, False))
        before = decode_untyped(stored()) if stored else None
        try:
            value = without_nulls(decode_untyped(applied.json(name, name, raw)))
            data = cron.next_job(fields.Field(value))
            job = decode_typed(data, DECODERS["batch", "Job"], path=cron.TEMPLATE)
            if rejection := cron.rejection(fields.Field(value), fields.Field(before)):
                self.rejections[name] = rejection
            if self._workloads.add(job, source, CRON_JOB):
                self.sources[name] = source
                self._workload_json[name, True] = partial(msgspec.Raw, data)
        except MalformedObjectError as error:
            self.problem(source, name, error, is_blocking=True)

    def _add_kueue(self, raw: bytes | msgspec.Raw, kind: str, source: str, at: str) -> None:
        self._count(kind, source)
        try:
            resource = replace(decode_typed(raw, CUSTOM_DECODER), kind=kind)
        except MalformedObjectError as error:
            # Without its metadata, nothing shows which jobs depend on it.
            self._skip(raw, kind, source, at, error)
            return
        if kind == "WorkloadPriorityClass":  # Its value is at the top level.
            resource = replace(resource, spec=msgspec.Raw(raw))
        item = CustomObject(group=kueue_keys.GROUP, source=source, resource=resource)
        self._kueue_items.append(item)

    def remove(self, kind: str, key: str) -> None:
        """Take back a stored node or pod, with its problems."""
        name = f"{kind}/{key}"
        self.read_counts[kind] -= 1
        for records in self.nodes, self.heartbeats, self.pods:
            records.pop(key, None)
        if self.sources.pop(name, None) is None:
            self.problems = [item for item in self.problems if item.object != name]

    def sort(self, kind: str) -> None:
        """Put the nodes or the pods in the order of their list, which breaks ties."""
        if kind == "Node":
            self.nodes = self.records["nodes"] = dict(sorted(self.nodes.items()))
        else:
            self.pods = dict(sorted(self.pods.items(), key=lambda item: item[0].partition("/")))

    def start_from(self, other: ObjectCollector) -> None:
        """Take the stored nodes and pods of a collector that has nothing else, and leave it as it is."""
        self.nodes.update(other.nodes)
        self.pods.update(other.pods)
        self.sources.update(other.sources)
        self.heartbeats.update(other.heartbeats)
        self.problems += other.problems
        self.read_counts += other.read_counts
        self.runtime_users.update(other.runtime_users)

    def ignore(self, kind: str) -> None:
        """Count an object of an unused kind."""
        self.ignored[kind] += 1

    def _skip(
        self, raw: bytes | msgspec.Raw, kind: str, source: str, at: str, error: MalformedObjectError
    ) -> None:
        value = decode_untyped(raw)
        name, reach = raw_object_name(kind, value, at), reach_of(kind, value)
        self.problem(source, name, error, is_blocking=True, reach=reach)

    def problem(
        self,
        source: str,
        name: str,
        fault: MalformedObjectError,
        *,
        is_blocking: bool = False,
        reach: Reach = _UNKNOWN_REACH,
    ) -> None:
        """Record that an object is skipped."""
        message = f"{fault.reason} {_SKIPPED}"
        self.problems.append(
            InputProblem(
                source=source,
                object=name,
                field=fault.field,
                message=message,
                is_blocking=is_blocking,
                reach=reach,
            )
        )

    @property
    def storage(self) -> StorageObjects:
        return self._storage.storage()

    @property
    def device_objects(self) -> DraObjects:
        return self._devices.objects()

    @property
    def pod_selectors(self) -> PodSelectors:
        """Return the pod selectors of Services and controllers."""
        return self._selectors.pod_selectors()

    @property
    def pod_groups(self) -> tuple[gang.PodGroup, ...]:
        return tuple(self._pod_groups)

    @property
    def priorities(self) -> tuple[tuple[str, int], ...]:
        return tuple((name, entry.value) for name, entry in self._admission.priorities.items())

    @property
    def admission(self) -> ApiAdmission:
        """Return what admission needs; `manifests` are the pods as they are submitted."""
        sources = (self.sources[f"Node/{name}"] for name in self.nodes)
        objects = self._admission.objects(self.nodes.values(), sources, self.quotas.values())
        patches = self.applied.patches if self.applied else {}
        return ApiAdmission(
            objects=objects,
            templates=self._templates,
            claim_suffixes=self._suffixes,
            patches=patches,
        )

    @property
    def workloads(self) -> Mapping[WorkloadKey, WorkloadEntry]:
        return self._workloads.entries

    @property
    def has_workload_manifests(self) -> bool:
        entries = self._workloads.entries.values()
        has_json = any(is_manifest for _, is_manifest in self._workload_json)
        return has_json or bool(self._cron_jobs) or any(entry.is_manifest for entry in entries)

    def finish(
        self,
        kueue_config: KueueConfig | None = None,
        *,
        with_queued_pods: bool = True,
        with_held_pods: bool = True,
        applying: Applying = _LIKELIEST,
    ) -> None:
        """Expand workloads and apply classes to DaemonSets, once all objects have been added."""
        self._generate_names()
        self.rejections.update(self._devices.refused_admin_access(self.namespaces))
        if self.has_workload_manifests:
            self._apply_manifests(applying)
        for buffer in self.records["capacity_buffers"].values():
            self._add_scalable(buffer.namespace, buffer.template)
        queued = self._read_kueue(kueue_config, with_pods=with_queued_pods)
        if self._workloads.unsupported:
            uids = {missing.entry.uid for missing in queued}
            for source, obj in self._workloads.dropped(self.pods.values(), uids):
                error, reach = unsupported_kind(obj.kind), reach_of_workload(obj)
                self.problem(source, name_of(obj, ""), error, is_blocking=True, reach=reach)
        if self.manifests:
            # Imported late to keep start-up fast for inputs without manifests.
            from springtide.wire.k8s.pod_admission.templates import pod_template  # noqa: PLC0415

            for key, pod in self.manifests.items():
                self._templates[key] = pod_template(pod, self._manifest_json[key]())
        self._pod_groups = list(self._gangs.groups)
        if any(pod.spec.scheduler_name == GANG_SCHEDULER for pod in self.pods.values()):
            self._link_workload_pods()
        if self._workloads.entries or queued:
            self._expand_workloads(queued, with_held_pods=with_held_pods)
        for key, pod_spec in self._daemon_specs.items():
            daemon_set = self.daemon_sets[key]
            _, priority = resolve_priority(pod_spec.priority_class_name, self._admission.priorities)
            runtime = self._admission.runtimes.get(pod_spec.runtime_class_name)
            spec = apply_classes(daemon_set.spec, priority, runtime)
            self.daemon_sets[key] = replace(daemon_set, spec=spec)

    def _apply_manifests(self, applying: Applying) -> None:
        """Replace each manifest of a workload by what applying it makes of it."""
        from springtide.wire.k8s.controllers.applied import AppliedObjects  # noqa: PLC0415 - rare

        entries, json = self._workloads.entries, self._workload_json
        applied = self.applied = AppliedObjects(applying, json, self.rejections, self.problems)
        for key, entry in entries.items():
            name = _json_name(entry.workload, key.label)
            if not entry.is_manifest or (name, True) not in json:
                continue
            if is_recreated(entry.workload.metadata.annotations) and (name, False) in json:
                del json[name, False], self._workloads.stored[key]
                entries[key] = replace(entry, uid="")
                pods = self.pods.items()
                self.pods = {k: p for k, p in pods if not p.owner or p.owner.uid != entry.uid}
            try:
                workload = applied.decoded(name, key.label, entry.workload)
                entries[key] = replace(entries[key], workload=workload)
            except MalformedObjectError as error:
                self.problem(entry.source, key.label, error, is_blocking=True)
        for name, raw, source in self._cron_jobs:
            self._add_next_run(applied, name, raw, source)
        if self._scalers:
            from springtide.wire.k8s.controllers.autoscaled import autoscale  # noqa: PLC0415 - rare

            self.notes += autoscale(entries, self._scalers, self.rejections)
        for name in [item.label for item in self.daemon_sets.values()]:
            if (name, True) in json and (name, False) in json:
                try:
                    self._update_daemon_set(name, applied.decoded(name, name, schema.DaemonSet()))
                except MalformedObjectError as error:
                    self.rejections[name] = str(error).removesuffix(".")

    def _update_daemon_set(self, name: str, obj: schema.DaemonSet) -> None:
        from springtide.wire.k8s.controllers import fields, template_changes, validation  # noqa: PLC0415

        old, new = (
            fields.Field(decode_untyped(self._workload_json[name, is_applied]()))["spec"]
            for is_applied in (False, True)
        )
        validation.check_update("DaemonSet", old, new)
        if template_changes.differs(new["template"].value, old["template"].value):
            self._keep_daemon_set(obj, replace(to_daemon_set(obj, self.cache), is_updated=True))

    def _add_scalable(self, namespace: str, ref: TemplateRef) -> None:
        """Keep the template of a buffer's workload. A live cluster shows only ReplicaSets."""
        if ref.kind not in SCALABLE_GROUPS:
            return
        entries = self._workloads.entries
        own = entries.get(WorkloadKey(SCALABLE_GROUPS[ref.kind], ref.kind, namespace, ref.name))
        parts = [own] if own else sorted(replica_sets(entries, namespace, ref), key=revision_of)
        with suppress(KeyError, MalformedObjectError):  # The buffer reports a missing template.
            templates = [
                workload_template(ref.kind, self._workload_json[e.key.label, e.is_manifest]())
                for e in parts
            ]
            if templates:
                replicas = sum(template.replicas for template in templates)
                record = replace(templates[-1], ref=ref, replicas=replicas)
                self.records["pod_templates"][f"{ref.kind}/{namespace}/{ref.name}"] = record

    def _generate_names(self) -> None:
        """Name the objects that have only `generateName`, independently of their input order."""
        used: Counter[str] = Counter()
        for obj, source, raw in sorted(
            self._unnamed, key=lambda item: msgspec.json.encode(item[0])
        ):
            prefix, renamed = obj.metadata.generate_name, None
            while renamed is None or name_of(renamed, "") in self.sources:
                used[prefix] += 1
                name = f"{prefix}new{used[prefix] if used[prefix] > 1 else ''}"
                renamed = replace(obj, metadata=replace(obj.metadata, name=name))
            self._store(renamed, source, name_of(renamed, ""), raw)

    def _link_workload_pods(self) -> None:
        # Imported late to keep start-up fast for clusters without the gang scheduler.
        from springtide.wire.k8s.controllers import gangs  # noqa: PLC0415

        by_key = {}
        for key, entry in self._workloads.entries.items():
            if key[:2] in gangs.GANG_KINDS:
                with suppress(MalformedObjectError):  # The expansion reports it.
                    by_key[key] = gangs.stored_gangs(entry, GANG_SCHEDULER)
        linked = gangs.link_pods(self.pods.values(), by_key, self._pod_groups, GANG_SCHEDULER)
        self.pods.update({pod.key: pod for pod in linked})
        self._pod_groups = gangs.all_groups(
            self.pods.values(), by_key, self._pod_groups, GANG_SCHEDULER
        )

    def _read_kueue(self, config: KueueConfig | None, *, with_pods: bool) -> list[MissingPods]:
        """Decode Kueue's objects, and return the pods that only a Workload describes."""
        if not self._kueue_items:
            return []
        # Imported late to keep start-up fast for inputs without Kueue's objects.
        from springtide.wire.k8s.kueue.reader import KueueReader  # noqa: PLC0415

        reader = KueueReader(self._kueue_items, self.cache, self.admission.objects, config)
        self.kueue = reader.objects
        self.problems += reader.problems
        if not with_pods:
            return []
        self._held_workloads = reader.held_workloads()
        entries = self._workloads.entries
        uids = {entry.uid for entry in entries.values() if entry.uid}
        uids.update(pod.uid for pod in self.pods.values())
        self.problems += reader.lost_demand(uids)
        return list(reader.missing_pods(uids, {key[1:] for key in entries}))

    def _expand_workloads(self, queued: list[MissingPods], *, with_held_pods: bool) -> None:
        # Imported late to keep start-up fast for inputs without workloads.
        from springtide.wire.k8s.controllers.expansion import WorkloadExpander  # noqa: PLC0415
        from springtide.wire.k8s.controllers.missing import find_missing  # noqa: PLC0415

        pods = self.pods | self.manifests
        runtimes = list(self._workloads.runtimes.values())
        entries, update = self._workloads.entries, None
        if self.applied:
            from springtide.wire.k8s.controllers.updates import Updates  # noqa: PLC0415 - as above

            stored, last = self._workloads.stored, self.applied.last
            minor = newest_minor(self.nodes.values())
            update = Updates(stored, self._workload_json, self.rejections, last, minor).apply
        all_missing = list(
            find_missing(entries, runtimes, pods.values(), self.cache, self.problems, update=update)
        )
        all_missing += queued
        if not all_missing:
            return
        if len(pods) + sum(item.count for item in all_missing) > PODS_MAX:
            raise _too_many("Pod", max(all_missing, key=lambda item: item.count).entry.source)
        expander = WorkloadExpander(self.cache, pods, self._pod_groups)
        for missing in all_missing:
            entry = missing.entry
            is_waiting = not (entry.is_manifest or missing.existing)
            held = self._held_workloads.get(entry.uid) if is_waiting else None
            if held and not with_held_pods:
                keys = expander.reserve_keys(missing)
                self.sources[f"Pod/{keys[0]}"] = entry.source
            else:
                keys = tuple(self._add_missing(missing, expander))
                if phases := missing.phases(keys):
                    self.phases[entry.key.label] = phases
            if missing.state.is_suspended:
                self.suspended_pods.update(keys)
            if missing.rollout:
                self.rollouts.append(replace(missing.rollout, new=keys))
            if held:
                from springtide.model.kueue import HeldJob  # noqa: PLC0415 - as above

                self.held_jobs.append(HeldJob(workload=held, pods=keys, is_expanded=with_held_pods))
        self._pod_groups += expander.groups

    def _add_missing(self, missing: MissingPods, expander: WorkloadExpander) -> Iterator[str]:
        """Add the pods of one workload to the manifests, and yield their keys."""
        from springtide.wire.k8s.pod_admission import templates  # noqa: PLC0415 - as above

        entry, suffixes = missing.entry, templates.claim_suffixes(missing)
        for new, created in expander.expand(missing):
            raw = new.role.raw or self._template_json(entry)
            template = templates.role_template(missing, new, raw)
            for pod in created:
                key = pod.key
                self.manifests[key], self._templates[key] = pod, template
                self.sources[f"Pod/{key}"] = entry.source
                if (suffix := next(suffixes, None)) is not None:
                    self._suffixes[key] = suffix
                if self._keeps_raws:
                    self.raws[f"Pod/{key}"] = raw
                yield key

    def _template_json(self, entry: WorkloadEntry) -> msgspec.Raw:
        raw = self._workload_json[entry.key.label, entry.is_manifest]()
        return decode_typed(raw, _TEMPLATED).spec.template

    def _count(self, kind: str, source: str) -> None:
        count = self.read_counts[kind] = self.read_counts[kind] + 1
        if count > _LIMITS.get(kind, count):
            raise _too_many(kind, source)

    def _add(self, obj: Object, kind: str, source: str, location: str, raw: _Json) -> None:
        self._count(kind, source)
        if obj.metadata.name or not obj.metadata.generate_name:
            self._store(obj, source, name_of(obj, location), raw)
        else:
            self._unnamed.append((obj, source, raw))

    def _store(self, obj: Object, source: str, name: str, raw: _Json) -> None:
        try:
            is_new = self._dispatch(obj, source, raw)
        except MalformedObjectError as error:
            reach = reach_of_object(obj)
            self.problem(source, name, error, is_blocking=True, reach=reach)
            return
        if not is_new:
            reason = "duplicate object; the first one is used. Remove one of them."
            self.problem(source, name, MalformedObjectError("", reason))
            return
        self.sources[name] = source
        if isinstance(obj, Replicated | schema.DaemonSet | schema.CustomResource):
            self._workload_json[_json_name(obj, name), not obj.metadata.uid] = raw
        if self._keeps_raws and (
            isinstance(obj, schema.Node | Replicated)
            or (isinstance(obj, schema.Pod) and not obj.spec.node_name)
        ):
            self.raws[name] = raw()

    def _dispatch(self, obj: Any, source: str, raw: _Json) -> bool:
        """Store an object where the row of its kind says, and return False for a duplicate."""
        if type(obj) is schema.Pod:
            return self._add_pod(obj, raw)
        kind = KINDS_BY_SCHEMA[type(obj)]
        # Admission also needs to know whether the input shows these two kinds in full.
        if kind.schema is ResourceQuota:
            self._admission.add_quota(obj.metadata, source)
        elif kind.schema is StorageClass:
            self._admission.record_kind(kind.name, obj.metadata, source)
        elif kind.schema is schema.Node and obj.status.last_heartbeat:
            self.heartbeats.setdefault(obj.metadata.name, obj.status.last_heartbeat)
        if kind.convert is not None:
            record, name = kind.convert(obj, self.cache), obj.metadata.name
            key = f"{namespace_of(obj.metadata)}/{name}" if kind.is_namespaced else name
            records = self.records[kind.field]
            old = records.setdefault(key, record)
            is_update = kind.field in _UPDATED_FIELDS and bool(old.uid) != bool(obj.metadata.uid)
            if is_update and old.uid:
                records[key] = record
            return is_update or old is record
        match kind.field:
            case "workloads":
                return self._add_workload(obj, source)
            case "daemon_sets":
                return self._add_daemon_set(obj)
            case "admission":
                return self._admission.add(obj, source)
            case field:
                return self._add_by_field[field](obj)

    def _add_pod(self, obj: schema.Pod, raw: _Json) -> bool:
        from_manifest = is_manifest(obj)
        pod = to_pod(obj, self.cache, is_manifest=from_manifest)
        key = pod.key
        if from_manifest and is_recreated(pod.annotations):
            self.pods.pop(key, None)
        elif (
            not from_manifest
            and key in self.manifests
            and is_recreated(self.manifests[key].annotations)
        ):
            return True
        if key in self.pods:
            if from_manifest:
                self._check_pod_update(pod, self.pods[key])
            return False
        if key in self.manifests:
            if from_manifest and pod.spec != self.manifests[key].spec:
                raise MalformedObjectError("", CONFLICT)
            if from_manifest:
                return False
            # The manifest has been applied; the stored pod holds the capacity.
            self._check_pod_update(self.manifests.pop(key), pod)
        (self.manifests if from_manifest else self.pods)[key] = pod
        if from_manifest:
            self._manifest_json[key] = raw
        elif obj.spec.runtime_class_name:
            self.runtime_users[pod.spec] = obj.spec.runtime_class_name
        return True

    def _check_pod_update(self, manifest: Pod, stored: Pod) -> None:
        # Imported late to keep start-up fast.
        from springtide.wire.k8s.controllers.template_changes import needs_other_room  # noqa: PLC0415

        if stored.is_finished or needs_other_room(manifest.spec, stored.spec):
            reason = (
                "a pod of this name exists, and cannot be changed or run again; delete it first"
            )
            self.rejections[f"Pod/{stored.key}"] = reason

    def _add_daemon_set(self, obj: schema.DaemonSet) -> bool:
        """Keep the stored one of a name, which `_apply_manifests` replaces if it changes."""
        daemon_set = to_daemon_set(obj, self.cache)
        if (daemon_set.label, not obj.metadata.uid) in self._workload_json:
            return False
        if obj.metadata.uid or daemon_set.key not in self.daemon_sets:
            self._keep_daemon_set(obj, daemon_set)
        return True

    def _keep_daemon_set(self, obj: schema.DaemonSet, daemon_set: DaemonSet) -> None:
        self._daemon_specs[daemon_set.key] = obj.spec.template.spec
        self.daemon_sets[daemon_set.key] = daemon_set

    def _add_workload(self, obj: Replicated | schema.CustomResource, source: str) -> bool:
        if isinstance(obj, schema.ReplicationController):
            is_new = self._selectors.add(obj)
            has_template = bool(obj.spec.template.spec.containers)
            return self._workloads.add(obj, source) if has_template else is_new
        is_new = self._workloads.add(obj, source)
        if is_new and not isinstance(obj, schema.Job | schema.CustomResource):
            key = (kind_of(obj), namespace_of(obj.metadata), obj.metadata.name)
            self._selectors.add_selector(key, obj.spec.selector)
        return is_new


def _json_name(obj: Object, name: str) -> str:
    """Return the key of a workload's JSON. Kubernetes and Volcano may both have a Job of a name."""
    return (
        f"{name}.volcano" if isinstance(obj, schema.CustomResource) and obj.kind == "Job" else name
    )


def _may_be_manifest(obj: Object) -> bool:
    if not obj.api_version or isinstance(obj, schema.Node):
        return False
    return not isinstance(obj, schema.Pod) or is_manifest(obj)


def replica_sets(
    entries: Mapping[WorkloadKey, WorkloadEntry], namespace: str, ref: TemplateRef
) -> Iterator[WorkloadEntry]:
    for key, entry in entries.items():
        if (key.kind, key.namespace) == ("ReplicaSet", namespace):
            owner = to_owner(entry.workload.metadata)
            if owner and TemplateRef(owner.kind, owner.name) == ref:
                yield entry


def _too_many(kind: str, source: str) -> InvalidDocumentError:
    remedy = {
        "Pod": "pods, including those that workloads would create. Lower the replicas or leave out finished pods.",
        "Node": "nodes. Select fewer, for example with `kubectl get nodes -l LABEL`.",
    }
    reason = f"the input exceeds the limit of {_LIMITS[kind]:,} {remedy[kind]}"
    return InvalidDocumentError(source, line=0, field="", reason=reason)
