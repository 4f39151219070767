"""Decodes PodGroups, and the inline groups of a scheduling.k8s.io/v1alpha1 Workload.

scheduling.k8s.io, scheduling.x-k8s.io and scheduling.volcano.sh all define a PodGroup kind. One
schema holds all their fields, and the API group selects those that apply.
"""

from collections.abc import Iterator
from typing import Any, Final

import msgspec

from springtide.base import quantity
from springtide.model import gang
from springtide.model.gang import GangApi
from springtide.model.resources import amount
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.gang_links import inline_name
from springtide.wire.k8s.group_topology import (
    NetworkTopology,
    SubGroupPolicy,
    has_other_constraints,
    kubernetes_topology,
    volcano_topology,
)
from springtide.wire.k8s.metadata import DEFAULT_NAMESPACE, to_owner
from springtide.wire.k8s.schema import ApiStruct, Condition, Metadata

APIS: Final = ("scheduling.k8s.io", "scheduling.x-k8s.io", "scheduling.volcano.sh")
ONE_POLICY: Final = "set exactly one of basic and gang."


class GangPolicy(ApiStruct, frozen=True):
    min_count: int | None = None


class SchedulingPolicy(ApiStruct, frozen=True):
    basic: dict[str, Any] | None = None
    gang: GangPolicy | None = None


class DisruptionMode(ApiStruct, frozen=True):
    single: dict[str, Any] | None = None
    all: dict[str, Any] | None = None


class PodGroupSpec(ApiStruct, frozen=True):
    """The union of the spec fields of the three APIs."""

    min_member: int | None = None
    min_task_member: dict[str, int] = msgspec.field(default_factory=dict)
    network_topology: NetworkTopology = NetworkTopology()
    sub_group_policy: tuple[SubGroupPolicy, ...] = ()
    scheduling_policy: SchedulingPolicy | None = None
    scheduling_constraints: dict[str, Any] = msgspec.field(default_factory=dict)
    parent_composite_pod_group_name: str = ""
    disruption_mode: DisruptionMode | str | None = None
    queue: str = ""
    priority_class_name: str = ""
    min_resources: dict[str, str | int | float | None] | None = None


class PodGroupStatus(ApiStruct, frozen=True):
    """The state that a scheduler reports."""

    phase: str = ""
    conditions: tuple[Condition, ...] | None = None


class PodGroup(ApiStruct, frozen=True, tag="PodGroup", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: PodGroupSpec = PodGroupSpec()
    status: PodGroupStatus = PodGroupStatus()


class InlineGroup(ApiStruct, frozen=True):
    name: str = ""
    policy: SchedulingPolicy | None = None


class WorkloadSpec(ApiStruct, frozen=True):
    """The inline pod groups of a Workload; group templates are ignored."""

    pod_groups: tuple[InlineGroup, ...] = ()


class Workload(ApiStruct, frozen=True, tag="Workload", tag_field="kind"):
    api_version: str = ""
    metadata: Metadata = Metadata()
    spec: WorkloadSpec = WorkloadSpec()


GangObject = PodGroup | Workload


class PodGroupCollector:
    def __init__(self) -> None:
        self._groups: dict[tuple[str, str, str], gang.PodGroup] = {}
        self._workloads: set[tuple[str, str]] = set()

    @property
    def groups(self) -> tuple[gang.PodGroup, ...]:
        return tuple(self._groups.values())

    def add(self, obj: GangObject) -> bool:
        """Add an object; return False for a duplicate, or raise MalformedObjectError."""
        if not obj.metadata.name:
            raise MalformedObjectError("metadata.name", "the object has no name; set one.")
        if isinstance(obj, Workload):
            return self._add_workload(obj)
        group = to_pod_group(obj)
        key = (group.api, group.namespace, group.name)
        return self._groups.setdefault(key, group) is group

    def _add_workload(self, workload: Workload) -> bool:
        key = (_namespace(workload.metadata), workload.metadata.name)
        if key in self._workloads:
            return False
        groups = list(_inline_groups(workload))
        self._workloads.add(key)
        for group in groups:
            self._groups.setdefault((group.api, group.namespace, group.name), group)
        return True


def to_pod_group(group: PodGroup) -> gang.PodGroup:
    """Convert a PodGroup, or raise MalformedObjectError."""
    spec, minimum, tasks = group.spec, None, dict[str, int]()
    if not group.api_version:
        raise MalformedObjectError(
            "apiVersion", f"required field is missing; use one of {', '.join(APIS)}."
        )
    api = GangApi(group.api_version.rpartition("/")[0])
    topology = None
    match api:
        case GangApi.WORKLOAD:
            minimum = _policy_minimum(spec.scheduling_policy, "spec.schedulingPolicy")
            topology = kubernetes_topology(
                spec.scheduling_constraints, "spec.schedulingConstraints"
            )
        case GangApi.VOLCANO:
            minimum = _minimum(spec.min_member, "spec.minMember")
            topology = volcano_topology(spec.network_topology, spec.sub_group_policy)
            tasks = {
                name: _at_least(0, count, f'spec.minTaskMember["{name}"]')
                for name, count in spec.min_task_member.items()
            }
        case _:
            minimum = _minimum(spec.min_member, "spec.minMember")
    return gang.PodGroup(
        api=api,
        namespace=_namespace(group.metadata),
        name=group.metadata.name,
        minimum=minimum,
        task_minimums=gang.effective_task_minimums(minimum, tasks),
        unevaluated_fields=tuple(_unevaluated_fields(spec, api)),
        uid=group.metadata.uid,
        labels=group.metadata.labels,
        annotations=group.metadata.annotations,
        owner=to_owner(group.metadata),
        queue=spec.queue,
        created=group.metadata.creation_timestamp or "",
        phase=group.status.phase,
        pending_reason=_pending_reason(group.status),
        priority_class=spec.priority_class_name,
        min_resources=() if api is GangApi.WORKLOAD else tuple(_min_resources(spec)),
        has_soft_topology=any(
            network.mode == "soft"
            for network in (
                spec.network_topology,
                *(p.network_topology for p in spec.sub_group_policy),
            )
        ),
        topology=topology,
        is_evicted_whole=api is GangApi.WORKLOAD and not _allows_single(spec.disruption_mode),
    )


def _allows_single(mode: DisruptionMode | str | None) -> bool:
    """Return whether pods may be evicted one by one. An unknown mode does not allow that."""
    if isinstance(mode, DisruptionMode):
        return mode.single is not None and mode.all is None
    # v1alpha2 has the words Pod and PodGroup.
    return mode in {None, "Pod"}


def _min_resources(spec: PodGroupSpec) -> Iterator[tuple[str, int]]:
    for name, value in (spec.min_resources or {}).items():
        try:
            yield name, amount(name, quantity.from_json(value))
        except quantity.MalformedQuantityError:
            reason = "the value is not a quantity; use one such as 500m or 16Gi."
            raise MalformedObjectError(f'spec.minResources["{name}"]', reason) from None


def _inline_groups(workload: Workload) -> Iterator[gang.PodGroup]:
    for index, group in enumerate(workload.spec.pod_groups):
        path = f"spec.podGroups[{index}]"
        if not group.name:
            raise MalformedObjectError(f"{path}.name", "the group has no name; set one.")
        yield gang.PodGroup(
            api=GangApi.WORKLOAD,
            namespace=_namespace(workload.metadata),
            name=inline_name(workload.metadata.name, group.name),
            minimum=_policy_minimum(group.policy, f"{path}.policy"),
            kind="Workload",
        )


def _policy_minimum(policy: SchedulingPolicy | None, path: str) -> int | None:
    if policy is None or (policy.basic is None) == (policy.gang is None):
        raise MalformedObjectError(path, ONE_POLICY)
    if policy.gang is None:
        return None
    count = policy.gang.min_count
    if count is None:
        raise MalformedObjectError(
            f"{path}.gang.minCount", "required field is missing; use 1 or more."
        )
    return _at_least(1, count, f"{path}.gang.minCount")


def _minimum(count: int | None, path: str) -> int | None:
    return _at_least(0, count or 0, path) or None


def _at_least(minimum: int, count: int, path: str) -> int:
    if count < minimum:
        raise MalformedObjectError(path, f"must be at least {minimum}, got {count}.")
    return count


def _unevaluated_fields(spec: PodGroupSpec, api: GangApi) -> Iterator[str]:
    if api is GangApi.WORKLOAD:
        if has_other_constraints(spec.scheduling_constraints):
            yield "spec.schedulingConstraints"
        if spec.parent_composite_pod_group_name:
            yield "spec.parentCompositePodGroupName"


def _pending_reason(status: PodGroupStatus) -> str:
    for item in status.conditions or ():
        is_waiting = status.phase in {"Pending", "Inqueue"}
        if is_waiting and (item.type, item.status) == ("Unschedulable", "True"):
            return ": ".join(filter(None, (item.reason, item.message)))
    return ""


def _namespace(metadata: Metadata) -> str:
    return metadata.namespace or DEFAULT_NAMESPACE
