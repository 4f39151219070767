"""Finds where the autoscaler beside a companion also buys nodes for the pods on HAMi's cards.

A companion serves all those pods, on the assumption that the other autoscaler expects none of
HAMi's memory and cores on a new node.
"""

from collections.abc import Iterator, Mapping
from typing import Final

from springtide.apps.doctor.report import Finding
from springtide.apps.groups.assumptions import Assumptions
from springtide.base.formatting import join_truncated, pluralize
from springtide.base.selectors import Operator, Requirement
from springtide.engine.devices.family import DeviceFamily
from springtide.model.accelerators import accelerator_family
from springtide.model.node_labels import (
    INSTANCE_TYPE,
    KARPENTER_CAPACITY_TYPE,
    KARPENTER_POOL,
    ZONE,
)
from springtide.model.resources import Resources, amount_list
from springtide.state.companion import Companion, find_companion
from springtide.state.inputs import families_of
from springtide.state.registry import PlacementPolicies
from springtide.state.reporting.text import join_words
from springtide.wire.config.nodegroups import to_resources
from springtide.wire.documents import DecodedInput
from springtide.wire.origin import Origin
from springtide.wire.pools.definitions import PoolDefinitions
from springtide.wire.pools.spec import NodeOverlay, PoolSpec

CHECK: Final = "autoscaler"
_MOCK_PLUGIN_OFF: Final = "mockDevicePlugin.enabled=false"
_CHART_VALUES: Final = {
    "NVIDIA": f"{_MOCK_PLUGIN_OFF} and, from HAMi 2.11, devicePlugin.reportNodeCapacity=false",
    "Ascend": _MOCK_PLUGIN_OFF,
    "DCU": _MOCK_PLUGIN_OFF,
}
"""What turns the totals off, by family. Others may need theirs: HAMi counts Cambricon's cards by them."""
_CHOSEN_AT_LAUNCH: Final = frozenset({INSTANCE_TYPE, KARPENTER_CAPACITY_TYPE, ZONE})
_EFFECT: Final = "Springtide's autoscaler in companion mode may both buy a node for the same pod."


def check_double_purchases(decoded: DecodedInput) -> Iterator[Finding]:
    """Raises `InvalidInputError` if the device configuration is invalid."""
    companion = find_companion(decoded)
    if not companion.is_working or companion.is_standalone:
        return
    families = families_of(decoded, PlacementPolicies())
    for family in families.values():
        if family.name in _CHART_VALUES:
            yield from _check_nodes(decoded, companion, family)
    shares = {name for family in families.values() for name in _share_names(family)}
    yield from _check_overlays(decoded, companion, shares)


def _check_nodes(
    decoded: DecodedInput, companion: Companion, family: DeviceFamily
) -> Iterator[Finding]:
    """Cluster Autoscaler takes a running node as the template of its group. Karpenter does not."""
    shares, kinds = _share_names(family), family.registrations()
    names: list[str] = []
    totals: set[str] = set()
    for node in decoded.nodes:
        is_scaled = companion.has_unknown_groups or node.name in companion.nodes
        if not is_scaled or KARPENTER_POOL in node.labels:
            continue
        advertised = _positive(node.allocatable) & shares
        if advertised and any(kind.is_on(node) for kind in kinds):
            names.append(node.name)
            totals |= advertised
    if not names:
        return
    first, *others = sorted(names)
    message = f"It advertises {join_words(sorted(totals))}, so Cluster Autoscaler and {_EFFECT}"
    if others:
        message += f" The same applies to {join_truncated(others)}."
    remedy = (
        f"In HAMi's chart, set {_CHART_VALUES[family.name]}. "
        "Then replace the nodes that still advertise these totals."
    )
    yield Finding(CHECK, f"Node/{first}", message, remedy)


def _check_overlays(
    decoded: DecodedInput, companion: Companion, shares: set[str]
) -> Iterator[Finding]:
    """Karpenter expects HAMi's resources on a new node only if a NodeOverlay lists them."""
    pools = [
        spec
        for spec in PoolDefinitions(decoded.pool_objects).specs.values()
        if spec.overlays and companion.scales_pool(KARPENTER_POOL, spec.name)
    ]
    overlays = {overlay.name: overlay for spec in pools for overlay in spec.overlays}
    for overlay in overlays.values():
        label = f"NodeOverlay/{overlay.name}"
        capacity = to_resources(overlay.capacity, origin=Origin(source=label), path=())
        totals = sorted(_positive(capacity) & shares)
        if not totals:
            continue
        names = sorted(spec.name for spec in pools if _may_apply(overlay, spec, decoded))
        if not names:
            continue
        resources = join_words(totals)
        message = (
            f"It adds {resources} to new nodes of {pluralize(len(names), 'NodePool')} "
            f"({join_truncated(names)}), so Karpenter and {_EFFECT}"
        )
        remedy = f"Remove {resources} from its spec.capacity. Springtide needs no overlay for HAMi."
        yield Finding(CHECK, label, message, remedy)


def _may_apply(overlay: NodeOverlay, spec: PoolSpec, decoded: DecodedInput) -> bool:
    """Return whether a NodePool has, or can launch, a node that meets an overlay's requirements."""
    from springtide.apps.groups.offerings import Offerings  # noqa: PLC0415 - slow to import

    own = {**spec.template.labels, KARPENTER_POOL: spec.name}
    types = Offerings(decoded, Assumptions()).allowed_types(spec) if spec.cloud else []
    samples: list[Mapping[str, str]] = [instance.labels(own) for instance in types] or [own]
    samples += (n.labels for n in decoded.nodes if n.labels.get(KARPENTER_POOL) == spec.name)
    for labels in samples:
        if all(_may_match(term, labels, spec) for term in overlay.requirements):
            return True
    return False


def _may_match(term: Requirement, labels: Mapping[str, str], spec: PoolSpec) -> bool:
    listed = spec.listed(term.key)
    if term.key in labels or not (listed or term.key in _CHOSEN_AT_LAUNCH):
        return term.matches(labels)
    if listed:
        return any(term.matches({term.key: value}) for value in listed)
    if term.operator is Operator.IN:
        return any(spec.allows(term.key, value) for value in term.values)
    return term.operator is not Operator.DOES_NOT_EXIST


def _share_names(family: DeviceFamily) -> set[str]:
    """Return the resources by which a pod requests a part of a card, as they are configured.

    Neuron's cores are left out, because Karpenter knows them without an overlay.
    """
    counts = {kind.count for kind in family.registrations()}
    return {name for name in family.resource_names() - counts if not accelerator_family(name)}


def _positive(resources: Resources) -> set[str]:
    """The kubelet keeps the resources of a removed device plugin, with the amount zero."""
    return {name for name, amount in amount_list(resources) if amount > 0}
