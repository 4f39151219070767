"""Splits a pool into variants: sets of interchangeable nodes, each of which becomes a node group."""

from collections import Counter, defaultdict
from collections.abc import Hashable, Mapping, Sequence
from operator import attrgetter
from typing import Final

import msgspec

from springtide.apps.groups.membership import DiscoveredPool
from springtide.base.records import fields_except
from springtide.base.resource_names import CPU, MEMORY, is_extended_resource
from springtide.engine.devices.family import DeviceFamily
from springtide.engine.templates.sanitize import TRANSIENT_TAINTS, sanitize_node
from springtide.model.device import Device, Inventory
from springtide.model.device_profile import Homogeneity
from springtide.model.node import Node
from springtide.model.node_labels import (
    AKS_PRIORITY,
    ARCH,
    GPU_PRODUCT,
    KARPENTER_CAPACITY_TYPE,
    VARIANT_LABELS,
    ZONE,
)
from springtide.wire.config.nodegroups import TemplateEntry
from springtide.wire.documents import DecodedInput

_MODEL: Final = attrgetter(
    *fields_except(Device, "id", "index", "numa", "links", "is_healthy", "is_cordoned", "status")
)
"""What the devices of two nodes of one variant have in common."""


class Variant(msgspec.Struct, frozen=True, kw_only=True):
    """Interchangeable nodes, or a template for them; `labels` distinguish them within the pool.

    `priority` overrides the pool's. A variant with `slice_hosts` is one multi-host TPU slice.
    """

    labels: Mapping[str, str]
    nodes: Sequence[Node] = ()
    instance_type: str = ""
    template: TemplateEntry | None = None
    priority: int | None = None
    slice_hosts: int = 0


def running_variants(
    pool: DiscoveredPool, families: Mapping[str, DeviceFamily], *, by_zone: bool
) -> list[Variant]:
    """Return the variants that have nodes."""
    # A limit that variants share needs a label, so Cluster API pools are not split.
    keys = [key for key in variant_keys(pool) if by_zone or key != ZONE]
    by_key: defaultdict[tuple[tuple[tuple[str, str], ...], Hashable], list[Node]] = defaultdict(
        list
    )
    for node in pool.nodes:
        labels = tuple(
            (key, node.labels[key]) for key in keys if pool.spec.label and key in node.labels
        )
        by_key[labels, None if pool.is_managed else _hardware(node, families)].append(node)
    ordered = sorted(by_key, key=lambda key: key[0])
    return [Variant(labels=dict(key[0]), nodes=by_key[key]) for key in ordered]


def variant_keys(pool: DiscoveredPool) -> list[str]:
    """Return the labels in which the nodes of a pool may differ."""
    custom = (term.key for term in pool.spec.requirements if _is_custom(term.key))
    return list(dict.fromkeys((*VARIANT_LABELS, *custom)))


def homogeneity(nodes: Sequence[Node], families: Mapping[str, DeviceFamily]) -> Homogeneity | None:
    """Return the policy for nodes that register different devices, or None if they agree."""
    shapes = Counter(filter(None, (_devices(node, families) for node in nodes if node.is_ready)))
    if len(shapes) <= 1:
        return None
    has_majority = 2 * max(shapes.values()) > shapes.total()
    return Homogeneity.MAJORITY if has_majority else Homogeneity.MINIMUM


def selected_labels(decoded: DecodedInput) -> Mapping[str, set[str]]:
    """Return the node label keys that unscheduled pods depend on, with the values they name."""
    selected: defaultdict[str, set[str]] = defaultdict(set)
    for spec in {pod.spec for pod in (*decoded.pods, *decoded.manifests) if not pod.node_name}:
        for key, value in spec.node_selector:
            selected[key].add(value)
        for term in spec.required_node_terms or ():
            for expression in term.expressions:
                selected[expression.key].update(expression.values)
        rules = spec.neighbours
        keys = [term.topology_key for term in (*rules.affinity, *rules.anti_affinity)]
        keys += [term.topology_key for term in rules.spread if term.is_hard]
        if spec.volumes and decoded.storage.claims:
            keys.append(ZONE)
        for key in keys:
            selected.setdefault(key, set())
    # Each cloud's CSI driver has a label of its own for the zone.
    if any(key.endswith("/zone") for key in selected):
        selected.setdefault(ZONE, set())
    if AKS_PRIORITY in selected:
        selected.setdefault(KARPENTER_CAPACITY_TYPE, set())
    return dict(selected)


def _is_custom(key: str) -> bool:
    """Return whether the label is independent of the instance type."""
    return key != ARCH and "/instance-" not in key and "/sku-" not in key


def _hardware(node: Node, families: Mapping[str, DeviceFamily]) -> Hashable:
    capacity = {name: quantity.value() for name, quantity in node.capacity}
    return (
        capacity.get(CPU),
        round(capacity.get(MEMORY, 0) / 2**30),
        frozenset(
            (name, count)
            for name, count in capacity.items()
            if is_extended_resource(name) and count
        ),
        node.labels.get(ARCH),
        node.labels.get(GPU_PRODUCT),
        frozenset(sanitize_node(node, "", ignored_taints=TRANSIENT_TAINTS).taints),
        _devices(node, families),
    )


def _devices(node: Node, families: Mapping[str, DeviceFamily]) -> tuple[Hashable, ...]:
    return tuple(
        (_MODEL(device), *sorted(score for _, score in device.links))
        for family in families.values()
        if isinstance(inventory := family.inventory(node), Inventory)
        for device in inventory.devices
    )
