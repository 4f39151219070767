"""Converts Workloads, and turns those whose job cannot be expanded into missing pods."""

from collections import defaultdict
from collections.abc import Hashable, Mapping, Sequence
from contextlib import suppress
from functools import cache
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from springtide.base.kueue_keys import DEFAULT_PRIORITY_CLASS, GATED_BY, GROUP, TOPOLOGY_SPREADING
from springtide.model import kueue
from springtide.model.pod import PodSpec
from springtide.model.resources import AmountList, amount_list
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.admission_input import AdmissionObjects
from springtide.wire.k8s.class_admission import apply_classes
from springtide.wire.k8s.controllers.desired import DesiredState, WorkloadRole
from springtide.wire.k8s.controllers.missing import MissingPods, MissingRole
from springtide.wire.k8s.custom_objects import CustomObject
from springtide.wire.k8s.decode_cache import DecodeCache, decode_untyped, is_present
from springtide.wire.k8s.kueue import schema
from springtide.wire.k8s.kueue.fields import decode_part
from springtide.wire.k8s.kueue.topology import KnownTopologyRequest, TopologyRequest
from springtide.wire.k8s.limit_ranges import LimitRule
from springtide.wire.k8s.pod_admission.limit_ranger import apply_limit_defaults
from springtide.wire.k8s.pod_affinity import merge_label_keys
from springtide.wire.k8s.pod_specs import to_spec
from springtide.wire.k8s.schema import Condition, Metadata, OwnerReference, PodTemplate
from springtide.wire.k8s.workloads import REPLICAS_MAX, WorkloadEntry, WorkloadKey, namespace_of

_REPLACES: Final = f"{GROUP}/workload-slice-replacement-for"
_PREEMPTING: Final = "Pending the preemption of"
_DEFAULT_CLASS: Final = schema.PriorityClassRef("WorkloadPriorityClass", DEFAULT_PRIORITY_CLASS)
_CONTAINER_LISTS: Final = ("containers", "initContainers")
_INVOCATION: Final = ("command", "args", "env")


class _Template(NamedTuple):
    """A pod template as a role of no pods, the spec of its pods, and the spec that Kueue charges."""

    role: WorkloadRole
    pod_spec: PodSpec
    charged_spec: PodSpec


class WorkloadConverter:
    """Converts the Workloads of one input, whose pod templates are mostly alike."""

    def __init__(
        self,
        decode_cache: DecodeCache,
        admission: AdmissionObjects,
        config: kueue.KueueConfig | None,
    ) -> None:
        self._cache = decode_cache
        self._config = config
        self._runtimes = admission.runtimes
        self._limit_ranges: dict[str, dict[str, tuple[LimitRule, ...]]] = defaultdict(dict)
        for key, rules in admission.limit_ranges.items():
            self._limit_ranges[key.partition("/")[0]][key] = rules
        self._template = cache(self._to_template)
        self._templates: dict[int, list[_Template]] = {}
        self._pod_sets: dict[Hashable, kueue.PodSet] = {}

    def convert(self, item: CustomObject) -> kueue.Workload | None:
        """Return a Workload, or None if it is finished. Raises MalformedObjectError."""
        metadata = item.resource.metadata
        status = decode_part(item.resource.status, schema.WorkloadStatus, "status")
        met = {entry.type: entry for entry in status.conditions if entry.status == "True"}
        if "Finished" in met:
            return None
        unmet = {entry.type: entry for entry in status.conditions if entry.status == "False"}
        spec, unmodelled = _read_spec(item.resource.spec)
        namespace, job = namespace_of(metadata), job_of(metadata)
        # Only the namespaces with LimitRanges differ in what a template requests.
        scope = namespace if namespace in self._limit_ranges else ""
        templates = self._templates[id(item)] = [
            self._template(_without_invocation(entry.template), index, scope)
            for index, entry in enumerate(spec.pod_sets)
        ]
        pod_sets = tuple(
            self._pod_set(entry, index, templates[index].charged_spec, status)
            for index, entry in enumerate(spec.pod_sets)
        )
        if len({entry.name for entry in pod_sets}) < len(pod_sets):
            raise MalformedObjectError("spec.podSets", "two have the same name; rename one.")
        if status.admission is None:
            unmodelled = unmodelled or _unmodelled_request(spec, templates)
        rejection = _rejection(unmet)
        evicted = met.get("Evicted")
        queued, may_be_queued = self._queue_times(metadata.creation_timestamp or "", evicted)
        return kueue.Workload(
            namespace=namespace,
            name=metadata.name,
            queue=spec.queue_name,
            pod_sets=pod_sets,
            priority=spec.priority,
            queued=queued,
            may_be_queued=may_be_queued,
            job=job.name,
            job_kind=job.kind,
            owner_uids=(job.uid, *(owner.uid for owner in metadata.owner_references)),
            is_active=spec.active,
            refusal=_refusal(metadata, status, met, unmet),
            message=(rejection.message or rejection.reason) if rejection else "",
            is_preempting=rejection is not None and _is_preempting(rejection),
            has_default_class=spec.priority_class_ref == _DEFAULT_CLASS,
            unmodelled=unmodelled,
            cluster_queue=status.admission.cluster_queue if status.admission else "",
            assignments=self._assignments(spec, status.admission, pod_sets)
            if status.admission
            else (),
            is_admitted="Admitted" in met,
            are_pods_ready="PodsReady" in met,
            pending_checks=tuple(
                (check.name, check.message)
                for check in status.admission_checks
                if check.state != "Ready"
            ),
            is_elastic=_REPLACES in metadata.annotations,
            is_evicted=evicted is not None,
            preempted_for=_preemptor(met["Preempted"]) if "Preempted" in met else "",
            uid=metadata.uid,
            reserved_at=_since(met.get("QuotaReserved")),
            admitted_at=_since(met.get("Admitted")),
            evicted_at=_since(evicted),
            limit_s=_limit_s(spec, status),
        )

    def _queue_times(self, created: str, evicted: Condition | None) -> tuple[str, str]:
        """Return the time that orders a Workload, as `GetQueueOrderTimestamp`, and any other that may."""
        if evicted is None or not evicted.last_transition_time:
            return created, ""
        if evicted.reason == "AdmissionCheck":
            return evicted.last_transition_time, ""
        if evicted.reason != "PodsReadyTimeout":
            return created, ""
        if self._config is None:
            # Kueue's default is the time of the eviction.
            return evicted.last_transition_time, created
        if self._config.requeues_by_creation:
            return created, ""
        return evicted.last_transition_time, ""

    def missing_pods(self, item: CustomObject, workload: kueue.Workload) -> MissingPods:
        """Return the pods of a converted Workload, as its job would create them."""
        roles = []
        for template, pod_set in zip(self._templates[id(item)], workload.pod_sets, strict=True):
            name = pod_set.name if workload.pod_sets[1:] else ""
            if pod_set.count:
                role = replace(template.role, count=pod_set.count, name=name)
                roles.append(MissingRole(role, template.pod_spec, pod_set.count))
        key = WorkloadKey(GROUP, workload.job_kind, workload.namespace, workload.job)
        owner = WorkloadEntry(key, item.resource, item.source, workload.owner_uids[0])
        return MissingPods(owner, DesiredState(roles=tuple(r.role for r in roles)), (*roles,), ())

    def _pod_set(
        self, entry: schema.PodSet, index: int, spec: PodSpec, status: schema.WorkloadStatus
    ) -> kueue.PodSet:
        if entry.count > REPLICAS_MAX:
            reason = f"at most {REPLICAS_MAX} pods can be planned for one workload; lower it."
            raise MalformedObjectError(f"spec.podSets[{index}].count", reason)
        reclaimed = [item.count for item in status.reclaimable_pods if item.name == entry.name]
        count, request = max(0, entry.count - sum(reclaimed)), _json(entry.topology_request)
        recorded = _recorded_total(entry.name, count, status)
        key = entry.name, count, spec, entry.min_count, request, recorded
        if key not in self._pod_sets:
            topology = decode_part(
                request, TopologyRequest, f"spec.podSets[{index}].topologyRequest"
            )
            pod_set = kueue.PodSet(
                name=entry.name,
                count=count,
                spec=spec,
                min_count=entry.min_count,
                requests=None if recorded is None else self._per_pod(*recorded),
                levels=topology.levels,
                group=topology.pod_set_group_name,
                topology=topology.need,
                topology_request=request,
            )
            self._pod_sets[key] = pod_set
        return self._pod_sets[key]

    def _to_template(self, data: bytes, index: int, namespace: str) -> _Template:
        path = f"spec.podSets[{index}].template"
        template = decode_part(data, PodTemplate, path)
        if not template.spec.containers:
            raise MalformedObjectError(f"{path}.spec.containers", "there is no container; add one.")
        pod_spec = to_spec(template.spec, self._cache, path=f"{path}.spec", is_manifest=True)
        charged = apply_limit_defaults(pod_spec, self._limit_ranges.get(namespace, {}))
        runtime = self._runtimes.get(template.spec.runtime_class_name)
        return _Template(
            WorkloadRole(count=0, template=template, path=path, raw=msgspec.Raw(data)),
            merge_label_keys(pod_spec, template.metadata.labels),
            replace(charged, overhead=apply_classes(charged, None, runtime).overhead),
        )

    def _per_pod(self, total: bytes, pods: int) -> AmountList:
        resources = self._cache.quantities(msgspec.Raw(total), "status.resourceRequests")
        return tuple((name, n // pods) for name, n in amount_list(resources) if name != "pods")

    def _assignments(
        self,
        spec: schema.WorkloadSpec,
        admission: schema.WorkloadAdmission,
        pod_sets: tuple[kueue.PodSet, ...],
    ) -> tuple[kueue.PodSetAssignment, ...]:
        declared = {entry.name: entry.count for entry in spec.pod_sets}
        remaining = {entry.name: entry.count for entry in pod_sets}
        assignments = []
        for index, item in enumerate(admission.pod_set_assignments):
            path = f"status.admission.podSetAssignments[{index}]"
            if item.name not in declared:
                raise MalformedObjectError(f"{path}.name", "there is no such pod set; correct it.")
            admitted = declared[item.name] if item.count is None else item.count
            # Pods that have succeeded give their quota back.
            count = min(admitted, remaining[item.name])
            usage = self._cache.quantities(item.resource_usage, f"{path}.resourceUsage")
            assignments.append(
                kueue.PodSetAssignment(
                    name=item.name,
                    count=count,
                    usage=tuple(
                        ((item.flavors[name], name), max(0, total) * count // max(1, admitted))
                        for name, total in amount_list(usage)
                        if name in item.flavors
                    ),
                    topology_assignment=_json(item.topology_assignment),
                )
            )
        return tuple(assignments)


def _read_spec(raw: msgspec.Raw) -> tuple[schema.WorkloadSpec, str]:
    """Return a spec, and the path of a field that is not known. Its quota counts in any case."""
    try:
        return decode_part(raw, schema.KnownWorkloadSpec, "spec"), ""
    except MalformedObjectError as error:
        return decode_part(raw, schema.WorkloadSpec, "spec"), error.field


def _unmodelled_request(spec: schema.WorkloadSpec, templates: Sequence[_Template]) -> str:
    """Return the path of what a waiting Workload asks for beyond the model, or ''."""
    if spec.preemption_gates:
        return "spec.preemptionGates"
    for index, (entry, template) in enumerate(zip(spec.pod_sets, templates, strict=True)):
        if TOPOLOGY_SPREADING in template.role.template.metadata.annotations:
            return f"the annotation {TOPOLOGY_SPREADING}"
        if is_present(entry.topology_request):
            path = f"spec.podSets[{index}].topologyRequest"
            try:
                decode_part(entry.topology_request, KnownTopologyRequest, path)
            except MalformedObjectError as error:
                return error.field
    return ""


def _rejection(unmet: Mapping[str, Condition]) -> Condition | None:
    """Return the condition in which Kueue says why it has not admitted a Workload that it tried."""
    condition = unmet.get("QuotaReserved") or unmet.get("Admitted")
    if condition is None or condition.reason == "PendingEvaluation":
        return None
    return condition


def _is_preempting(rejection: Condition) -> bool:
    # The reason is only `Pending` without the gate UnadmittedWorkloadsObservability.
    return rejection.reason == "WaitingForPreemptedWorkloads" or _PREEMPTING in rejection.message


def _since(condition: Condition | None) -> str:
    return (condition and condition.last_transition_time) or ""


def _preemptor(condition: Condition) -> str:
    """Return the UID in "Preempted to accommodate a workload (UID: ..., JobUID: ...) due to"."""
    return condition.message.partition("(UID: ")[2].partition(")")[0].partition(",")[0]


def _limit_s(spec: schema.WorkloadSpec, status: schema.WorkloadStatus) -> int | None:
    if spec.maximum_execution_time_seconds is None:
        return None
    used_s = status.accumulated_past_execution_time_seconds
    used_s += status.accumulated_past_exexcution_time_seconds
    return max(0, spec.maximum_execution_time_seconds - used_s)


def _recorded_total(
    name: str, count: int, status: schema.WorkloadStatus
) -> tuple[bytes, int] | None:
    """Return what Kueue has charged or would charge a pod set, as JSON, and for how many pods."""
    for assignment in status.admission.pod_set_assignments if status.admission else ():
        if assignment.name == name and (pods := assignment.count or count):
            return bytes(assignment.resource_usage), pods
    for requests in status.resource_requests:
        if requests.name == name and count:
            return bytes(requests.resources), count
    return None


def job_of(metadata: Metadata) -> OwnerReference:
    """Return a Workload's job. A Workload of plain pods, or without an owner, is its own job."""
    for owner in metadata.owner_references:
        if owner.kind != "Pod" and owner.name:
            return owner
    uid = metadata.uid or f"Workload/{namespace_of(metadata)}/{metadata.name}"
    return OwnerReference(kind="Workload", name=metadata.name, uid=uid)


def _without_invocation(raw: msgspec.Raw) -> bytes:
    """Return a template without its command lines, which leaves most Workloads' templates equal."""
    template = decode_untyped(raw)
    # The typed decoding reports what is malformed.
    with suppress(AttributeError, TypeError):
        for field in _CONTAINER_LISTS:
            for container in template.get("spec").get(field) or ():
                for key in _INVOCATION:
                    container.pop(key, None)
    return msgspec.json.encode(template)


def _json(raw: msgspec.Raw) -> bytes:
    return bytes(raw) if is_present(raw) else b""


def _refusal(
    metadata: Metadata,
    status: schema.WorkloadStatus,
    met: Mapping[str, Condition],
    unmet: Mapping[str, Condition],
) -> str:
    """Return why Kueue leaves a Workload out of its queue, as `IsAdmissible` and the backoff do."""
    if gate := metadata.annotations.get(GATED_BY):
        return f"its admission is gated by {gate}"
    if status.admission is None and metadata.deletion_timestamp:
        return "its Workload is being deleted"
    if status.admission is None and "WaitingForReplacementPods" in met:
        return "its group waits for new pods"
    if status.requeue_state.requeue_at and "Requeued" in unmet:
        return f"it is queued again at {status.requeue_state.requeue_at}"
    if "Requeued" in unmet and unmet["Requeued"].reason in {"PodsReadyTimeout", "AdmissionCheck"}:
        return "it was evicted, and is not queued again yet"
    if failed := [c.name for c in status.admission_checks if c.state in {"Retry", "Rejected"}]:
        return f"its admission check {failed[0]} has failed"
    is_on_hold = "QuotaReserved" in unmet and unmet["QuotaReserved"].reason == "OnHold"
    return "its job has put it on hold" if is_on_hold else ""
