"""Builds the template node of a node group.

The node is copied from the group's first ready, schedulable node, or else taken from the input. Its
devices come from the registrations of ready nodes, or else from a device profile. Unknown devices
are never guessed; they give a rejection. A new node does not inherit a node's device faults.
"""

import re
from collections import defaultdict
from collections.abc import Hashable, Mapping, Sequence
from enum import StrEnum
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base.resource_names import CPU, PODS
from springtide.base.selectors import Operator, Selector
from springtide.base.taints import DELETION_TAINT
from springtide.engine.devices.rejections import unregistered
from springtide.engine.scheduler.dra.node_copy import are_complete, local_allocations
from springtide.engine.templates.daemon_sets import expected_daemon_pods
from springtide.engine.templates.device_profiles import profile_inventory, profile_of
from springtide.engine.templates.dra_devices import inherited_slices, with_expected_slices
from springtide.engine.templates.homogeneity import common_inventory
from springtide.engine.templates.sanitize import mirror_labels, sanitize_node
from springtide.model.accelerators import accelerator_family, device_capacity, has_accelerators
from springtide.model.device import Inventory
from springtide.model.device_profile import DeviceProfile, Homogeneity
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
from springtide.model.node_labels import INSTANCE_TYPE
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection
from springtide.model.resource_claims import ClaimAllocation, DraObjects
from springtide.model.resource_slices import ResourceSlice
from springtide.model.resources import lookup
from springtide.model.workload import DaemonSet

_NOT_SERVING_CONDITIONS = ("DiskPressure", "NetworkUnavailable")
_NOT_SERVING_TAINTS = frozenset(
    f"node.kubernetes.io/{condition}"
    for condition in ("not-ready", "disk-pressure", "network-unavailable")
)


class TemplateSource(StrEnum):
    """Where a template's node was taken from."""

    LIVE = "live node"
    INPUT = "described node"


class NodeTemplate(msgspec.Struct, frozen=True, kw_only=True):
    """A new node of a group, with its devices by family and its initial pods.

    `rejections` explains the families whose devices are unknown. `origin` names the copied node, if
    any. `device_uses` has the pods' node-local DRA allocations, by pod UID.

    `variants` are other label values that a new node may get, such as its zone. `outliers` describes
    the group's nodes that have other devices. `excluded` has the pod classes that a real node rejected.
    """

    group: NodeGroup
    node: Node
    source: TemplateSource
    inventories: tuple[tuple[str, Inventory], ...] = ()
    rejections: tuple[tuple[str, Rejection], ...] = ()
    pods: tuple[Pod, ...] = ()
    device_uses: Mapping[str, tuple[ClaimAllocation, ...]] = {}
    origin: str = ""
    variants: tuple[Mapping[str, str], ...] = ()
    outliers: str = ""
    excluded: Mapping[Hashable, Rejection] = {}


class TemplateInputs(msgspec.Struct, frozen=True, kw_only=True):
    """The cluster state that templates are built from.

    `registered`, `pods_on` and `slices_on` are keyed by node name. Only the DaemonSet and mirror
    pods in `pods_on` are used. `devices` has the DRA objects, and `default_driver` publishes the
    GPUs that only the instance catalog describes, if no device plugin does.
    """

    registered: Mapping[str, Mapping[str, Inventory | Rejection]]
    pods_on: Mapping[str, Sequence[Pod]]
    daemon_sets: Sequence[DaemonSet]
    profiles: Sequence[DeviceProfile]
    families: Sequence[str]
    devices: DraObjects = DraObjects()
    slices_on: Mapping[str, tuple[ResourceSlice, ...]] = {}
    default_driver: str = ""


def group_nodes(group: NodeGroup, nodes: Sequence[Node]) -> tuple[Node, ...]:
    """Return the group's nodes, in input order."""
    names = group.node_names | {node.name for node in _selected(group.selector, nodes)}
    if group.provider_id_pattern:
        pattern = re.compile(group.provider_id_pattern)
        names |= {node.name for node in nodes if pattern.fullmatch(node.provider_id)}
    return tuple(node for node in nodes if node.name in names) if names else ()


class _NodesByLabel:
    """An index of the nodes that were last asked about, as each of hundreds of groups asks in turn."""

    def __init__(self) -> None:
        self._last: tuple[Sequence[Node], dict[str, dict[str | None, list[Node]]]] = (), {}

    def having(self, nodes: Sequence[Node], key: str, value: str) -> Sequence[Node]:
        indexed, by_key = self._last
        # A list may have changed since.
        if nodes is not indexed or not isinstance(nodes, tuple):
            by_key = {}
            self._last = nodes, by_key
        if key not in by_key:
            by_value = defaultdict(list)
            for node in nodes:
                by_value[node.labels.get(key)].append(node)
            by_key[key] = by_value
        return by_key[key].get(value, ())


_NODES_BY_LABEL: Final = _NodesByLabel()


def _selected(selector: Selector | None, nodes: Sequence[Node]) -> list[Node]:
    if selector is None:
        return []
    required = [term for term in selector.requirements if term.operator is Operator.EQUALS]
    if required:
        term = next((term for term in required if term.key == INSTANCE_TYPE), required[0])
        nodes = _NODES_BY_LABEL.having(nodes, term.key, term.values[0])
    for term in required:
        nodes = [node for node in nodes if node.labels.get(term.key) in term.values]
    return [node for node in nodes if selector.matches(node.labels)]


def build_template(
    group: NodeGroup, members: Sequence[Node], inputs: TemplateInputs
) -> NodeTemplate | Rejection:
    """Return the template of a group with these member nodes, or why there is none."""
    described = _described_node(group)
    origin = _origin(members, described)
    if origin is None:
        return Rejection(
            rule="template",
            reasons=("no template: the group has no node and the input describes none",),
            is_unresolvable=True,
        )
    node = sanitize_node(
        origin, f"template-node-for-{group.name}", ignored_taints=group.ignored_taints
    )
    slices = _slices(origin, members, inputs)
    if slices:
        node = replace(node, device_slices=inherited_slices(slices))
    is_live = origin is not described
    if is_live:
        node = _with_healthy_devices(node, members, described)
    profile = profile_of(node, inputs.profiles, group_profile=group.profile)
    node = with_expected_slices(node, described, profile, is_live=is_live)
    inventories, rejections = _devices(group, origin, members, profile, inputs)
    pods = (
        _live_pods(origin, node, inputs)
        if is_live
        else expected_daemon_pods(inputs.daemon_sets, node, ())
    )
    return NodeTemplate(
        group=group,
        node=node,
        source=TemplateSource.LIVE if is_live else TemplateSource.INPUT,
        inventories=inventories,
        rejections=rejections,
        pods=pods,
        device_uses=local_allocations(pods, slices, inputs.devices) if slices else {},
        origin=origin.name if is_live else "",
    )


def _with_healthy_devices(node: Node, members: Sequence[Node], described: Node | None) -> Node:
    """Return the node as it is when its device plugins run and all devices are healthy.

    The kubelet omits unhealthy devices from `allocatable`. A few minutes after a plugin has stopped,
    it also sets their capacity to zero.
    """
    current = dict(device_capacity(node))
    capacity = {name: amount for name, amount in node.capacity if name in current}
    devices = {name: amount for name, amount in capacity.items() if "/" in name}
    if not has_accelerators(node):
        peers = (peer for peer in members if _hardware(peer) == _hardware(node))
        peer = next(filter(has_accelerators, peers), described)
        if peer is not None:
            devices |= {name: amount for name, amount in peer.capacity if accelerator_family(name)}
    if not devices:
        return node
    return replace(
        node,
        capacity=tuple(sorted((capacity | devices).items())),
        allocatable=tuple(sorted((dict(node.allocatable) | devices).items())),
    )


def _hardware(node: Node) -> tuple[object, ...]:
    return node.labels.get(INSTANCE_TYPE), lookup(node.capacity, CPU)


def _slices(
    origin: Node, members: Sequence[Node], inputs: TemplateInputs
) -> tuple[ResourceSlice, ...]:
    """Return the ResourceSlices of the copied node, or else of another ready node.

    Incomplete pools are used only as a last resort.
    """
    names = [origin.name, *(node.name for node in members if is_node_ready(node))]
    candidates = [slices for name in names if (slices := inputs.slices_on.get(name, ()))]
    return next(filter(are_complete, candidates), next(iter(candidates), ()))


def _origin(members: Sequence[Node], described: Node | None) -> Node | None:
    """Return the node to copy: a usable one, else the input's template, else any."""
    usable = (
        node
        for node in members
        if is_node_ready(node)
        and not node.is_unschedulable
        and all(taint.key != DELETION_TAINT for taint in node.taints)
    )
    return next(usable, None) or described or next(iter(members), None)


def is_node_ready(node: Node) -> bool:
    """Return whether Cluster Autoscaler considers the node ready."""
    return (
        node.is_ready
        and all(node.conditions.get(condition) != "True" for condition in _NOT_SERVING_CONDITIONS)
        and all(taint.key not in _NOT_SERVING_TAINTS for taint in node.taints)
    )


def _described_node(group: NodeGroup) -> Node | None:
    if group.template is None or all(name == PODS for name, _ in group.template.allocatable):
        return None
    return replace(group.template, labels=mirror_labels(group.template.labels))


def _live_pods(sample: Node, node: Node, inputs: TemplateInputs) -> tuple[Pod, ...]:
    """Return the sample's DaemonSet and mirror pods, plus missing critical DaemonSets."""
    inherited = _inherited_pods(sample, inputs)
    critical = [daemon for daemon in inputs.daemon_sets if daemon.is_critical]
    return (*inherited, *expected_daemon_pods(critical, node, inherited)) if critical else inherited


def _inherited_pods(sample: Node, inputs: TemplateInputs) -> tuple[Pod, ...]:
    return tuple(
        pod
        for pod in inputs.pods_on.get(sample.name, ())
        if (pod.is_daemon or pod.is_mirror) and not pod.is_terminating and not pod.is_finished
    )


TemplateDevices = tuple[tuple[tuple[str, Inventory], ...], tuple[tuple[str, Rejection], ...]]


def _devices(
    group: NodeGroup,
    origin: Node,
    members: Sequence[Node],
    profile: DeviceProfile | Rejection | None,
    inputs: TemplateInputs,
) -> TemplateDevices:
    inventories: list[tuple[str, Inventory]] = []
    rejections: list[tuple[str, Rejection]] = []
    # A group has one or two of the many families.
    present = {name for node in (*members, origin) for name in inputs.registered.get(node.name, ())}
    for family in inputs.families:
        samples, malformed = _registrations(
            origin, members if family in present else (), family, inputs
        )
        result = (
            common_inventory(group.name, samples, _policy(group, profile))
            if samples
            else profile_inventory(family, profile)
            or malformed
            or _no_devices(group, members, family, profile)
        )
        if isinstance(result, Inventory):
            inventories.append((family, result))
        else:
            rejections.append((family, result))
    return tuple(inventories), tuple(rejections)


def _registrations(
    origin: Node, members: Sequence[Node], family: str, inputs: TemplateInputs
) -> tuple[list[tuple[str, Inventory]], Rejection | None]:
    """Return the inventories of ready nodes (or else the origin) and any parse error."""
    samples: dict[str, Inventory] = {}
    malformed: Rejection | None = None
    for node in (*members, origin):
        registered = inputs.registered.get(node.name, {}).get(family)
        if isinstance(registered, Inventory):
            samples[node.name] = registered
        elif registered is not None:
            malformed = malformed or registered
    ready = [
        (node.name, samples[node.name])
        for node in members
        if node.is_ready and node.name in samples
    ]
    if not ready and origin.name in samples:
        return [(origin.name, samples[origin.name])], None
    return ready, malformed


def _no_devices(
    group: NodeGroup,
    members: Sequence[Node],
    family: str,
    profile: DeviceProfile | Rejection | None,
) -> Rejection:
    if isinstance(profile, DeviceProfile):
        detail = f"device profile {profile.name} describes no {family} device"
    elif members:
        nodes = (
            f"none of its {len(members)} nodes"
            if len(members) > 1
            else f"its node {members[0].name}"
        )
        verb = "has registered" if len(members) > 1 else "has not registered"
        detail = f"{nodes} {verb} devices of {family}"
    elif group.missing_hami_plugin:
        detail = f"HAMi would not manage a new node, as {group.missing_hami_plugin}"
    else:
        detail = "no node of the group is up, and no device profile matches it"
    return unregistered(family, detail=detail)


def _policy(group: NodeGroup, profile: DeviceProfile | Rejection | None) -> Homogeneity:
    if group.homogeneity:
        return Homogeneity(group.homogeneity)
    if isinstance(profile, DeviceProfile):
        return profile.homogeneity
    return Homogeneity.STRICT
