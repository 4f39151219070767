"""Describes what Karpenter knows about a node before it launches it."""

from collections.abc import Iterable, Mapping
from typing import Final

from springtide.apps.groups.variants import Variant
from springtide.base.selectors import Operator
from springtide.model.accelerators import plain_accelerators
from springtide.model.node_labels import (
    INSTANCE_TYPE,
    KARPENTER_CAPACITY_TYPE,
    KARPENTER_POOL,
    RESERVED,
    ZONE,
)
from springtide.state.companion import find_companion
from springtide.wire.config.nodegroups import MinValuesEntry, NodePoolEntry
from springtide.wire.documents import DecodedInput
from springtide.wire.pools.spec import PoolSpec

_DRA_DRIVERS: Final = "karpenter.sh/requested-dra-drivers"
"""Karpenter annotates a node with this if it has launched it for device claims."""


def node_pool_entry(
    spec: PoolSpec, decoded: DecodedInput, allowed_types: Iterable[str]
) -> NodePoolEntry:
    keys = {term.key for term in spec.requirements if term.operator is not Operator.DOES_NOT_EXIST}
    return NodePoolEntry(
        name=spec.name,
        label_keys=tuple(sorted({*keys, *spec.template.labels})),
        min_values=tuple(MinValuesEntry(key=key, count=count) for key, count in spec.min_values),
        instance_types=tuple(sorted(allowed_types)),
        has_unknown_zones=not spec.listed(ZONE),
        accepts_device_claims=any(_DRA_DRIVERS in node.annotations for node in decoded.nodes),
        has_companion=find_companion(decoded).scales_pool(KARPENTER_POOL, spec.name),
        divides_gpus=spec.divides_gpus,
    )


def expected_capacity(spec: PoolSpec, variant: Variant) -> dict[str, str | int | float]:
    """Return the physical GPUs of a variant's nodes, and what NodeOverlays add."""
    from springtide.wire import catalog  # noqa: PLC0415 - most clusters have no NodePool

    node = variant.nodes[0] if variant.nodes else None
    name = variant.instance_type or variant.labels.get(INSTANCE_TYPE, "")
    instance = catalog.instance_type(name)
    capacity: dict[str, str | int | float] = {}
    if node and instance and instance.gpus:
        capacity[instance.gpu_resource] = instance.gpus
    elif node:
        for kind, units in plain_accelerators(node.capacity, node.labels):
            if kind.resource == catalog.GPU:
                capacity[kind.resource] = kind.devices(units)
    if node:
        return capacity | overlay_capacity(spec, node.labels)
    assert variant.template is not None
    labels = instance.labels(variant.template.labels) if instance else variant.template.labels
    return overlay_capacity(spec, labels)


def overlay_capacity(spec: PoolSpec, labels: Mapping[str, str]) -> dict[str, str | int | float]:
    """Return the resources that NodeOverlays give a node. The one with the highest weight wins."""
    capacity: dict[str, str | int | float] = {}
    for overlay in sorted(spec.overlays, key=lambda overlay: (overlay.weight, overlay.name)):
        if all(term.matches(labels) for term in overlay.requirements):
            capacity |= overlay.capacity
    return capacity


def is_offered(spec: PoolSpec, labels: Mapping[str, str]) -> bool:
    """Return False for reserved capacity of a type, or in a zone, that has no active reservation."""
    if labels.get(KARPENTER_CAPACITY_TYPE) != RESERVED or spec.reservations is None:
        return True
    return (labels.get(INSTANCE_TYPE), labels.get(ZONE)) in spec.reservations
