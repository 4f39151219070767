"""Reads the node groups of an eksctl ClusterConfig, with eksctl's defaults."""

from collections.abc import Mapping
from typing import Final

import msgspec
from msgspec.structs import astuple, replace

from springtide.model import node_labels
from springtide.wire import catalog, strict
from springtide.wire.config.nodegroups import TemplateEntry
from springtide.wire.origin import Origin
from springtide.wire.pools.spec import (
    ForeignTaint,
    Name,
    PoolSpec,
    Schema,
    Size,
    allowing,
    taint_fields,
)

_DEFAULT_SIZE: Final = 2
_ALL_PERCENT: Final = 100
_DEFAULT_TYPE: Final = "m5.large"
_TAG_PREFIX: Final = "k8s.io/cluster-autoscaler/node-template/"

# eksctl accepts unquoted numbers and booleans where it expects strings.
_Scalar = str | bool | int | float


class _Distribution(Schema, frozen=True):
    instance_types: tuple[str, ...] = ()
    on_demand_percentage_above_base_capacity: int = _ALL_PERCENT


class _NodeGroup(Schema, frozen=True):
    name: Name
    instance_type: str = ""
    instance_types: tuple[str, ...] = ()
    instances_distribution: _Distribution = _Distribution()
    instance_selector: dict[str, object] = msgspec.field(default_factory=dict)
    launch_template: dict[str, object] = msgspec.field(default_factory=dict)
    min_size: Size | None = None
    max_size: Size | None = None
    desired_capacity: Size | None = None
    availability_zones: tuple[str, ...] = ()
    labels: dict[str, _Scalar] = msgspec.field(default_factory=dict)
    tags: dict[str, _Scalar] = msgspec.field(default_factory=dict)
    taints: tuple[dict[str, _Scalar], ...] | dict[str, str] = ()
    ami_family: str = ""
    spot: bool = False
    efa_enabled: bool = False
    volume_size: Size = 80
    max_pods_per_node: Size = 0


class _Metadata(Schema, frozen=True):
    region: str = ""


class _ClusterConfig(Schema, frozen=True):
    metadata: _Metadata = _Metadata()
    availability_zones: tuple[str, ...] = ()
    node_groups: tuple[_NodeGroup, ...] = ()
    managed_node_groups: tuple[_NodeGroup, ...] = ()


def read_cluster_config(value: object, origin: Origin) -> list[PoolSpec]:
    """Return the managed and self-managed node groups, or raise InvalidDocumentError."""
    config = strict.read(value, _ClusterConfig, origin=origin)
    return [
        *(_pool(group, config, origin, is_managed=True) for group in config.managed_node_groups),
        *(_pool(group, config, origin, is_managed=False) for group in config.node_groups),
    ]


def _pool(
    group: _NodeGroup, config: _ClusterConfig, origin: Origin, *, is_managed: bool
) -> PoolSpec:
    desired = group.desired_capacity
    min_size = next(size for size in (group.min_size, desired, _DEFAULT_SIZE) if size is not None)
    default_max = max(desired or min_size, 1 if is_managed else 0)
    labels = {node_labels.EKSCTL_POOL: group.name}
    if is_managed:
        labels[node_labels.EKS_POOL] = group.name
        labels[node_labels.EKS_CAPACITY_TYPE] = "SPOT" if group.spot else "ON_DEMAND"
    elif group.instances_distribution.on_demand_percentage_above_base_capacity < _ALL_PERCENT:
        labels[node_labels.EKSCTL_LIFECYCLE] = "spot"
    if config.metadata.region:
        labels[node_labels.REGION] = config.metadata.region
    if group.ami_family.startswith("Windows"):
        labels[node_labels.OS] = "windows"
    # Like Cluster Autoscaler, describe a group with mixed instances by its first type.
    types = _instance_types(group)[:1]
    allowed = {
        node_labels.INSTANCE_TYPE: types,
        node_labels.ZONE: group.availability_zones or config.availability_zones,
    }
    return PoolSpec(
        name=group.name,
        source="the eksctl ClusterConfig",
        label=(node_labels.EKS_POOL if is_managed else node_labels.EKSCTL_POOL, group.name),
        min_size=min_size,
        max_size=default_max if group.max_size is None else group.max_size,
        template=_template(group, labels, origin),
        requirements=allowing(allowed),
        cloud=catalog.AWS if types else "",
        attaches_efa=group.efa_enabled,
        has_device_plugin=group.ami_family == "Bottlerocket",
    )


def _instance_types(group: _NodeGroup) -> tuple[str, ...]:
    listed = group.instance_types or group.instances_distribution.instance_types
    if listed or group.instance_type:
        return listed or (group.instance_type,)
    return () if group.instance_selector or group.launch_template else (_DEFAULT_TYPE,)


def _template(group: _NodeGroup, labels: dict[str, str], origin: Origin) -> TemplateEntry:
    if isinstance(group.taints, dict):
        taints = [taint_fields(*item) for item in group.taints.items()]
    else:
        taints = [_strings(taint) for taint in group.taints]
    pods = {"pods": group.max_pods_per_node} if group.max_pods_per_node else {}
    template = TemplateEntry(
        labels={**_strings(group.labels), **labels},
        taints=tuple(strict.read(taint, ForeignTaint, origin=origin) for taint in taints),
        capacity={catalog.STORAGE: catalog.allocatable_storage(group.volume_size), **pods},
    )
    return with_template_tags(template, _strings(group.tags), origin)


def with_template_tags(
    template: TemplateEntry, tags: Mapping[str, str], origin: Origin
) -> TemplateEntry:
    """Add what the tags from which Cluster Autoscaler builds a node template say."""

    def section(name: str) -> dict[str, str]:
        prefix = f"{_TAG_PREFIX}{name}/"
        return {key.removeprefix(prefix): tags[key] for key in tags if key.startswith(prefix)}

    tagged = (
        strict.read(taint_fields(*item), ForeignTaint, origin=origin)
        for item in section("taint").items()
    )
    taints = {astuple(taint): taint for taint in (*template.taints, *tagged)}
    return replace(
        template,
        labels=section("label") | template.labels,
        taints=tuple(taints.values()),
        capacity={**template.capacity, **section("resources")},
    )


def _strings(values: dict[str, _Scalar]) -> dict[str, str]:
    return {
        key: value if isinstance(value, str) else msgspec.json.encode(value).decode()
        for key, value in values.items()
    }
