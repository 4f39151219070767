"""Reads an EC2 Auto Scaling group with Cluster Autoscaler's node template tags."""

from collections.abc import Callable, Mapping
from typing import Any, Final, Self

import msgspec
from msgspec.structs import replace

from springtide.model.node_labels import ARCH, EKS_POOL, INSTANCE_TYPE, OS, REGION, ZONE
from springtide.model.provider import Instance, InstanceState, ProviderGroup
from springtide.wire import catalog, strict
from springtide.wire.config.nodegroups import TaintEntry, TemplateEntry
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.origin import Origin
from springtide.wire.pools.spec import taint_fields
from springtide.wire.providers.groups import describe_group, read_options, with_prefix

_TEMPLATE: Final = "k8s.io/cluster-autoscaler/node-template/"
_CLUSTER_TAG: Final = "kubernetes.io/cluster/"
_EBS_ZONE: Final = "topology.ebs.csi.aws.com/zone"
_OUTSIDE: Final = frozenset({"EnteringStandby", "Standby", "Detaching", "Detached", "Warmed"})
"""Instances in these states do not count toward the desired capacity."""
_STATES: Final = {
    "Pending": InstanceState.CREATING,
    "Terminating": InstanceState.DELETING,
    "Terminated": InstanceState.DELETING,
}


class _Tag(msgspec.Struct, frozen=True, rename="pascal"):
    key: str
    value: str = ""


class _Instance(msgspec.Struct, frozen=True, rename="pascal"):
    instance_id: str
    availability_zone: str
    lifecycle_state: str
    protected_from_scale_in: bool = False

    @property
    def state(self) -> InstanceState | None:
        # AWS adds states. An instance that was taken for missing would be cancelled.
        name = self.lifecycle_state.partition(":")[0]
        return None if name in _OUTSIDE else _STATES.get(name, InstanceState.RUNNING)


class AutoScalingGroup(msgspec.Struct, frozen=True, rename="pascal", kw_only=True):
    """An item of a DescribeAutoScalingGroups response."""

    name: str = msgspec.field(name="AutoScalingGroupName")
    min_size: int
    max_size: int
    desired_capacity: int
    desired_capacity_type: str = "units"
    availability_zones: tuple[str, ...] = ()
    launch_configuration_name: str = ""
    launch_template: dict[str, str] = {}
    mixed_instances_policy: dict[str, Any] = {}
    instances: tuple[_Instance, ...] = ()
    tags: tuple[_Tag, ...] = ()
    suspended_processes: tuple[dict[str, Any], ...] = ()

    @property
    def is_launch_suspended(self) -> bool:
        """Return whether AWS would accept a higher capacity and launch nothing."""
        return self._is_suspended("Launch")

    @property
    def balanced_zones(self) -> tuple[str, ...]:
        """Return the zones between which AWS moves instances if their numbers differ."""
        if not self.availability_zones[1:] or self._is_suspended("AZRebalance"):
            return ()
        return self.availability_zones

    def _is_suspended(self, name: str) -> bool:
        return any(process.get("ProcessName") == name for process in self.suspended_processes)

    @property
    def cluster_names(self) -> frozenset[str]:
        """Return the clusters that the tags of EKS and of the AWS cloud provider name."""
        tags = {tag.key: tag.value for tag in self.tags}
        if name := tags.get("eks:cluster-name"):
            return frozenset({name})
        return frozenset(with_prefix(tags, _CLUSTER_TAG))

    @property
    def overrides(self) -> list[dict[str, Any]]:
        """Return the instance types of the mixed instances policy."""
        return list(self.mixed_instances_policy.get("LaunchTemplate", {}).get("Overrides", ()))

    @property
    def members(self) -> tuple[Instance, ...]:
        """Return the instances under their Kubernetes provider IDs."""
        return tuple(
            Instance(
                id=f"aws:///{instance.availability_zone}/{instance.instance_id}",
                state=state,
                zone=instance.availability_zone,
            )
            for instance in self.instances
            if (state := instance.state)
        )

    @property
    def alive(self) -> frozenset[str]:
        """Return the EC2 IDs of the instances that count toward the desired capacity."""
        states = InstanceState.CREATING, InstanceState.RUNNING
        return frozenset(item.instance_id for item in self.instances if item.state in states)

    @property
    def unprotected(self) -> frozenset[str]:
        """Return the EC2 IDs of the instances that a scale-in may terminate."""
        protected = {item.instance_id for item in self.instances if item.protected_from_scale_in}
        return self.alive - protected

    @property
    def unlaunched(self) -> int:
        """Return the part of the desired capacity that has no instance."""
        return max(0, self.desired_capacity - len(self.alive))

    @property
    def surplus(self) -> int:
        """Return the number of instances beyond the desired capacity."""
        return max(0, len(self.alive) - self.desired_capacity)

    @property
    def eks_owner(self) -> tuple[str, str] | None:
        """Return the EKS cluster and the managed node group that own this group."""
        tags = {tag.key: tag.value for tag in self.tags}
        name = tags.get("eks:nodegroup-name")
        return (tags.get("eks:cluster-name", ""), name) if name else None

    @property
    def has_label_or_taint_tags(self) -> bool:
        """Return whether the tags describe the labels or taints of a new node."""
        prefixes = f"{_TEMPLATE}label/", f"{_TEMPLATE}taint/"
        return any(tag.key.startswith(prefixes) for tag in self.tags)

    def with_resource_tags(self, tags: Mapping[str, str]) -> Self:
        """Return the group with those of the tags that describe a new node's resources."""
        added = (_Tag(key, tags[key]) for key in tags if key.startswith(f"{_TEMPLATE}resources/"))
        return replace(self, tags=(*self.tags, *added))


def to_group(
    asg: AutoScalingGroup, instance_type: str, region: str, warn: Callable[[str], None]
) -> ProviderGroup:
    """Convert a group, or raise InvalidDocumentError."""
    origin, tags = Origin(source=asg.name), {tag.key: tag.value for tag in asg.tags}
    weights = {override.get("WeightedCapacity") or "1" for override in asg.overrides}
    if asg.desired_capacity_type != "units" or weights - {"1"}:
        raise origin.error((), "its capacity is not an instance count; remove the weights.")
    stated = tags.get(f"{_TEMPLATE}label/{ZONE}")
    zones = [stated] if stated else asg.availability_zones or [""]
    zone_labels = [{ZONE: zone, _EBS_ZONE: zone} for zone in zones]
    defaults = {
        ARCH: "" if instance_type in catalog.instance_types() else "amd64",
        OS: "linux",
        INSTANCE_TYPE: instance_type,
        REGION: region,
        **zone_labels[0],
        EKS_POOL: tags.get("eks:nodegroup-name", ""),
    }
    sizes, template_error = (asg.min_size, asg.max_size), ""
    try:
        template = _template(asg.name, tags, defaults)
        group = describe_group(asg.name, sizes, template, instance_type=instance_type)
    except InvalidDocumentError as error:
        group, template_error = describe_group(asg.name, sizes, TemplateEntry()), str(error)
    if stated and group.template and f"{_TEMPLATE}label/{_EBS_ZONE}" not in tags:
        # Earlier releases gave the volumes the group's first zone, whatever the tag said.
        labels = {**group.template.labels, _EBS_ZONE: next(iter(asg.availability_zones), stated)}
        group = replace(group, former_template=replace(group.template, labels=labels))
    return ProviderGroup(
        group=group,
        template_error=template_error,
        target=asg.desired_capacity,
        instances=asg.members,
        cluster_names=asg.cluster_names,
        balanced_zones=asg.balanced_zones,
        variants=tuple(zone_labels) if zones[1:] else (),
        options=read_options(asg.name, tags, f"{_TEMPLATE}autoscaling-options/", warn),
    )


def _template(name: str, tags: Mapping[str, str], defaults: Mapping[str, str]) -> TemplateEntry:
    return TemplateEntry(
        labels={key: value for key, value in defaults.items() if value}
        | with_prefix(tags, f"{_TEMPLATE}label/"),
        taints=tuple(
            strict.read(
                taint_fields(key, text),
                TaintEntry,
                origin=Origin(source=f"{name}: {_TEMPLATE}taint/{key}"),
            )
            for key, text in with_prefix(tags, f"{_TEMPLATE}taint/").items()
        ),
        capacity={**with_prefix(tags, f"{_TEMPLATE}resources/")},
    )
