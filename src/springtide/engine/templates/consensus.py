"""Reduces a template to what the nodes of its group have in common.

One node may have been reconfigured, labelled by hand or launched in another zone. None of that says
anything about the next node.
"""

import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from typing import Final

from msgspec.structs import replace

from springtide.base.annotations import TEMPLATE_LABEL
from springtide.base.resource_names import CPU, is_extended_resource
from springtide.base.selectors import Operator
from springtide.engine.templates.builder import NodeTemplate, is_node_ready
from springtide.model.accelerators import accelerator_family, plain_accelerators
from springtide.model.node import HOSTNAME_LABEL, Node
from springtide.model.node_labels import POOL_LABELS, REGION, ZONE
from springtide.model.resources import lookup
from springtide.model.topology import UNKNOWN

VARIANTS_MAX: Final = 8
_NAMED_MAX: Final = 3
_LAUNCH_LABEL: Final = re.compile(r".*/(zone|zone-id|region|instance-type|capacity-?[tT]ype)")
"""Labels that every new node has, with a value that the cloud picks at launch."""
_IDENTITY_LABEL: Final = re.compile(r".*[/.](node|host|instance)[-_]?(name|id)?", re.IGNORECASE)
_OWN_LABELS: Final = frozenset({HOSTNAME_LABEL, TEMPLATE_LABEL})
_POOL_WIDE_LABELS: Final = (*POOL_LABELS, ZONE, REGION)

_Devices = tuple[tuple[str, int], ...]
_Shape = tuple[_Devices, int]


def typical_first(members: Sequence[Node], described: Node | None) -> list[Node]:
    """Order nodes by shape: the described one, then the most common. Ties keep their order."""
    shapes = {node.name: _shape(node) for node in members}
    counts = Counter(shapes.values())
    if len(counts) < 2:  # noqa: PLR2004
        return list(members)
    expected = _shape(described)[0] if described else ()
    equipped = {cpus for devices, cpus in counts if devices}

    def rank(node: Node) -> tuple[bool, bool, int, bool]:
        devices, cpus = shape = shapes[node.name]
        awaits_plugin = not devices and cpus in equipped
        is_described = bool(devices) and devices == expected
        return awaits_plugin, not is_described, -counts[shape], _is_partitioned(node)

    return sorted(members, key=rank)


def generalize(template: NodeTemplate, members: Sequence[Node]) -> NodeTemplate:
    """Keep the labels that all ready nodes of the copied node's shape have, and name the outliers."""
    origin = next((node for node in members if node.name == template.origin), None)
    if origin is None:
        return with_variants(template, (node.labels for node in members))
    shape, peers, outliers = _shape(origin), [], []
    for node in members:
        other = _shape(node)
        if other == shape and is_node_ready(node):
            peers.append(node.labels)
        elif other != shape and _is_reconfigured(other[0], shape[0]):
            outliers.append(node)
    labels = {
        key: value
        for key, value in template.node.labels.items()
        if not _identifies(origin, key, value)
    }
    template = replace(
        template,
        node=replace(template.node, labels=labels),
        outliers=_describe_outliers(origin, outliers),
    )
    return with_variants(_without_unshared(template, peers), (node.labels for node in members))


def share_labels(template: NodeTemplate, labels: Mapping[str, str]) -> NodeTemplate:
    """Return a template that promises no label that a node with these labels contradicts."""
    shared = _without_unshared(template, [labels]).node.labels
    kept = {key: value for key, value in shared.items() if key in labels or key in _OWN_LABELS}
    node = replace(template.node, labels=kept)
    return with_variants(replace(template, node=node), [labels, *template.variants])


def expected_labels(template: NodeTemplate, origin: Node | None) -> dict[str, str]:
    """Return the labels of a new node, with `UNKNOWN` values unless its group's definition fixes them.

    That all nodes of a group are in one rack says nothing about the next one, but its pool, zone and
    region are known. A value that the group's nodes contradict is not.
    """
    group, labels = template.group, template.node.labels
    defined = {key: labels[key] for key in _POOL_WIDE_LABELS if key in labels}
    if group.selector is not None:
        defined |= {
            term.key: term.values[0]
            for term in group.selector.requirements
            if term.operator in {Operator.EQUALS, Operator.IN} and len(term.values) == 1
        }
    defined |= group.template.labels if group.template else {}
    varying = {HOSTNAME_LABEL, *(key for variant in template.variants for key in variant)}
    return dict.fromkeys((*labels, *(origin.labels if origin else ())), UNKNOWN) | {
        key: value
        for key, value in defined.items()
        if labels.get(key) == value and key not in varying
    }


def _without_unshared(template: NodeTemplate, peers: Iterable[Mapping[str, str]]) -> NodeTemplate:
    labels = template.node.labels
    shared = {pair for pair in labels.items() if pair[0] not in _OWN_LABELS}
    for peer in peers:
        if not shared <= peer.items():
            shared &= set(peer.items())
    kept = {
        key: value
        for key, value in labels.items()
        if (key, value) in shared or key in _OWN_LABELS or _is_launch_label(key)
    }
    return replace(template, node=replace(template.node, labels=kept))


def with_variants(template: NodeTemplate, nodes: Iterable[Mapping[str, str]]) -> NodeTemplate:
    """Record the other values of launch labels. The labels stay, because spreading needs them."""
    launch = [pair for pair in template.node.labels.items() if _is_launch_label(pair[0])]
    variants = {
        tuple((key, labels[key]) for key, value in launch if labels.get(key, value) != value)
        for labels in (nodes if launch else ())
    }
    return replace(template, variants=tuple(map(dict, sorted(variants - {()})[:VARIANTS_MAX])))


@lru_cache(maxsize=4096)
def _is_launch_label(key: str) -> bool:
    return _LAUNCH_LABEL.fullmatch(key) is not None


def _identifies(node: Node, key: str, value: str) -> bool:
    """Return whether a label names this one node, as the topology label of a local CSI driver does."""
    is_name = value in {node.name, node.labels.get(HOSTNAME_LABEL)}
    return (
        key != HOSTNAME_LABEL
        and (is_name or "topology" in key or "csi" in key)
        and _IDENTITY_LABEL.fullmatch(key) is not None
    )


def _shape(node: Node) -> _Shape:
    """Return a node's accelerators, or else its other extended resources, and its CPUs."""
    extended = [
        (name, amount.value())
        for name, amount in node.capacity
        if is_extended_resource(name) and amount.nano
    ]
    devices = [pair for pair in extended if accelerator_family(pair[0])] or extended
    cpus = lookup(node.capacity, CPU)
    return tuple(devices), cpus.nano if cpus else 0


def _is_reconfigured(devices: _Devices, expected: _Devices) -> bool:
    """Return whether a node has other or more accelerators. Fewer are a fault, not another kind."""
    counts = {name: count for name, count in expected if accelerator_family(name)}
    return bool(counts) and any(
        accelerator_family(name) and count > counts.get(name, 0) for name, count in devices
    )


def _is_partitioned(node: Node) -> bool:
    return any(
        kind.replicas > 1 or "/mig-" in kind.resource or kind.resource.endswith(".shared")
        for kind, _ in plain_accelerators(node.capacity, node.labels)
    )


def _describe_outliers(origin: Node, outliers: Sequence[Node]) -> str:
    def devices(node: Node) -> str:
        return " and ".join(f"{count} {name}" for name, count in _shape(node)[0])

    if not outliers:
        return ""
    named = [f"{node.name} has {devices(node)}" for node in outliers[:_NAMED_MAX]]
    named += [f"{len(outliers) - _NAMED_MAX} more differ"] if outliers[_NAMED_MAX:] else []
    return (
        f"a new node is expected to have {devices(origin)} like {origin.name}, but "
        f"{', '.join(named)}; give each kind of node a group of its own"
    )
