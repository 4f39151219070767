"""Reads an EKS managed node group as `aws eks describe-nodegroup` prints it."""

import re
from typing import Final, Literal

import msgspec

from springtide.base.resource_names import PODS
from springtide.model import node_labels
from springtide.wire import catalog
from springtide.wire.config.nodegroups import TemplateEntry
from springtide.wire.origin import Origin
from springtide.wire.pools.eksctl import with_template_tags
from springtide.wire.pools.spec import (
    CloudTaint,
    Name,
    PoolSpec,
    Schema,
    Size,
    allowing,
    with_cause,
)

_FAILED: Final = frozenset({"DELETING", "CREATE_FAILED", "DELETE_FAILED", "DEGRADED"})
_WITHOUT_DRIVER: Final = re.compile(r"(AL2|BOTTLEROCKET)_(x86|ARM)_64(_FIPS)?|.*_STANDARD")
_LARGE_CPUS: Final = 30
_PODS_MAX: Final = 110
_LARGE_PODS_MAX: Final = 250


class _ScalingConfig(Schema, frozen=True):
    min_size: Size
    max_size: Size


class _ScalingGroup(Schema, frozen=True):
    name: str = ""


class _Resources(Schema, frozen=True):
    auto_scaling_groups: tuple[_ScalingGroup, ...] = ()


class _Issue(Schema, frozen=True):
    code: str = ""
    message: str = ""


class _Health(Schema, frozen=True):
    issues: tuple[_Issue, ...] = ()


class Nodegroup(Schema, frozen=True):
    """A Nodegroup. With a launch template, it may name neither its types nor its disk."""

    nodegroup_name: Name
    scaling_config: _ScalingConfig
    nodegroup_arn: str = ""
    status: str = ""
    capacity_type: Literal["ON_DEMAND", "SPOT", "CAPACITY_BLOCK"] = "ON_DEMAND"
    instance_types: tuple[str, ...] = ()
    ami_type: str = ""
    disk_size: Size = 0
    labels: dict[str, str] = msgspec.field(default_factory=dict)
    taints: tuple[CloudTaint, ...] = ()
    tags: dict[str, str] = msgspec.field(default_factory=dict)
    launch_template: dict[str, object] | None = None
    resources: _Resources = _Resources()
    health: _Health = _Health()


def to_pool(group: Nodegroup, origin: Origin) -> PoolSpec:
    """Return the pool, or raise InvalidDocumentError."""
    name, assumptions = group.nodegroup_name, []
    known = list(filter(None, map(catalog.instance_type, group.instance_types)))
    instance = None
    if len(known) == len(group.instance_types) > 0:
        instance = min(known, key=lambda t: (t.gpus, t.gpu_memory_mib, t.cpus, t.memory_mib))
        if known[1:]:
            assumptions.append("A new node is assumed to be of the smallest of its instance types")
        if instance.gpus and _WITHOUT_DRIVER.fullmatch(group.ami_type):
            assumptions.append(
                f"The GPUs are unknown, because the AMI {group.ami_type} has no driver"
            )
            instance = None
    blocked_by = ""
    if group.status in _FAILED:
        issue = next(iter(group.health.issues), _Issue())
        state = f"node group {name} has the status {group.status}"
        blocked_by = with_cause(state, issue.code, issue.message)
    return PoolSpec(
        name=name,
        source="EKS node groups",
        label=(node_labels.EKS_POOL, name),
        scaling_groups=frozenset(entry.name for entry in group.resources.auto_scaling_groups),
        min_size=group.scaling_config.min_size,
        max_size=group.scaling_config.max_size,
        template=with_template_tags(_template(group, instance), group.tags, origin),
        # The subnets decide the zones, and the output has only their IDs.
        has_unknown_zones=True,
        # Its user data may pass labels to the kubelet.
        has_unknown_labels=group.launch_template is not None,
        requirements=allowing({node_labels.INSTANCE_TYPE: (instance.name,) if instance else ()}),
        cloud=catalog.AWS if instance else "",
        assumptions=tuple(assumptions),
        blocked_by=blocked_by,
        has_device_plugin=group.ami_type.startswith("BOTTLEROCKET"),
    )


def _template(group: Nodegroup, instance: catalog.InstanceType | None) -> TemplateEntry:
    labels = {
        **group.labels,
        node_labels.EKS_POOL: group.nodegroup_name,
        node_labels.EKS_CAPACITY_TYPE: group.capacity_type,
    }
    if region := re.match(r"arn:[^:]+:eks:([^:]+):", group.nodegroup_arn):
        labels[node_labels.REGION] = region[1]
    if group.ami_type.startswith("WINDOWS"):
        labels[node_labels.OS] = "windows"
    capacity: dict[str, str | int | float] = {}
    if instance:
        capacity[PODS] = min(
            instance.pods, _LARGE_PODS_MAX if instance.cpus > _LARGE_CPUS else _PODS_MAX
        )
    if group.disk_size:
        capacity[catalog.STORAGE] = catalog.allocatable_storage(group.disk_size)
    taints = tuple(taint.to_entry() for taint in group.taints)
    return TemplateEntry(labels=labels, taints=taints, capacity=capacity)
