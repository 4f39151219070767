"""Assigns each node to a pool, and builds the selector that matches a set of nodes."""

from collections.abc import Collection, Mapping, Sequence
from typing import Final

import msgspec

from springtide.apps.groups.assumptions import OTHER_CLUSTER, UNGROUPED, Assumptions
from springtide.base.labels import label_key_errors, label_value_errors
from springtide.model import node_labels
from springtide.model.node import Node
from springtide.wire.config.selector import NodeSelectorEntry, SelectorExpression
from springtide.wire.pools.spec import OPENSHIFT_MACHINE, PoolSpec

_CLUSTER_API: Final = "cluster.x-k8s.io/"
_RANDOM_SUFFIX_LENGTH: Final = 5
_DISTINGUISHING_LABELS: Final = (
    *node_labels.POOL_LABELS,
    *node_labels.CONTROL_PLANE_LABELS,
    *node_labels.HARDWARE_LABELS,
    *node_labels.VARIANT_LABELS,
)


class DiscoveredPool(msgspec.Struct):
    """A pool and its nodes."""

    spec: PoolSpec
    nodes: list[Node] = []

    @property
    def is_karpenter(self) -> bool:
        return self.spec.label is not None and self.spec.label[0].startswith("karpenter.sh/")

    @property
    def is_managed(self) -> bool:
        """Return whether a provider creates the nodes from one template."""
        return self.spec.label is None or self.spec.label[0] in node_labels.POOL_LABELS

    @property
    def chooses_zone(self) -> bool:
        """Return whether the pool is one scaling group, whose cloud picks each node's zone.

        GKE has an instance group for each zone, and Karpenter launches where it is asked to.
        """
        is_gke = self.spec.label is not None and self.spec.label[0] == node_labels.GKE_POOL
        return self.is_managed and not (is_gke or self.is_karpenter)


def assign_nodes(
    nodes: Sequence[Node], specs: Collection[PoolSpec], label: str, assumptions: Assumptions
) -> list[DiscoveredPool]:
    """Return the defined pools and those that only nodes reveal, sorted by name."""
    pools = {spec.label or spec.owner: DiscoveredPool(spec) for spec in specs}
    by_provider_id = {provider_id: spec for spec in specs for provider_id in spec.provider_ids}
    by_machine = {spec.machine_prefix: spec for spec in specs if spec.machine_prefix}
    for node in filter(_is_worker, nodes):
        machine = node.annotations.get(OPENSHIFT_MACHINE, "")
        spec = (
            _by_label(node, [label])
            or by_provider_id.get(node.provider_id)
            or by_machine.get(machine[:-_RANDOM_SUFFIX_LENGTH])
            or _by_label(node, node_labels.POOL_LABELS)
            or _by_owner(node)
            or _by_hardware(node)
        )
        if spec is not None:
            pools.setdefault(spec.label or spec.owner, DiscoveredPool(spec)).nodes.append(node)
    if pools:
        grouped = {node.name for pool in pools.values() for node in pool.nodes}
        rest = (node.name for node in nodes if node.name not in grouped and _is_worker(node))
        assumptions.add(UNGROUPED, *rest)
    # A management cluster holds the MachineDeployments of many clusters.
    clusters = {"", *map(_cluster, nodes)}
    local = []
    for pool in pools.values():
        if pool.nodes or not nodes or pool.spec.cluster in clusters:
            local.append(pool)
        else:
            assumptions.add(OTHER_CLUSTER, pool.spec.owner)
    return sorted(local, key=lambda pool: (pool.spec.name, pool.spec.label or (), pool.spec.owner))


def exact_selector(
    labels: Mapping[str, str], members: Sequence[Node], nodes: Sequence[Node]
) -> NodeSelectorEntry | None:
    """Return a selector with these labels that matches only `members` of `nodes`, if one exists."""
    if not labels or any(
        label_key_errors(key) or label_value_errors(labels[key]) for key in labels
    ):
        return None
    names = {node.name for node in members}
    others = [
        node for node in nodes if node.name not in names and labels.items() <= node.labels.items()
    ]
    absent = []
    for key in _DISTINGUISHING_LABELS:
        rest = [node for node in others if key not in node.labels]
        if (
            len(rest) < len(others)
            and key not in labels
            and all(key not in node.labels for node in members)
        ):
            absent.append(SelectorExpression(key=key, operator="DoesNotExist"))
            others = rest
    return None if others else NodeSelectorEntry(dict(labels), tuple(absent))


def _is_worker(node: Node) -> bool:
    return not any(key in node.labels for key in node_labels.CONTROL_PLANE_LABELS) and not any(
        node.labels.get(key) == value for key, value in node_labels.VIRTUAL_LABELS
    )


def _by_label(node: Node, keys: Sequence[str]) -> PoolSpec | None:
    for key in keys:
        if value := node.labels.get(key):
            return PoolSpec(name=value, source=f"the label {key}", label=(key, value))
    return None


def _by_hardware(node: Node) -> PoolSpec | None:
    by_hami_label = (
        PoolSpec(name=key, source=f"the label {key}={value}", label=(key, value))
        for key, value in node_labels.HAMI_LABELS
        if node.labels.get(key) == value
    )
    return _by_label(node, node_labels.HARDWARE_LABELS) or next(by_hami_label, None)


def _by_owner(node: Node) -> PoolSpec | None:
    kind, name = _annotation(node, "owner-kind"), _annotation(node, "owner-name")
    if kind == "MachineSet":
        # A MachineSet is named after its MachineDeployment, with a random suffix.
        kind, name = "MachineDeployment", name.rsplit("-", 1)[0]
    if not name or kind not in {"MachineDeployment", "MachinePool"}:
        return None
    owner = f"{kind}/{_annotation(node, 'cluster-namespace')}/{name}"
    return PoolSpec(name=name, source="Cluster API node annotations", owner=owner)


def _cluster(node: Node) -> str:
    return f"{_annotation(node, 'cluster-namespace')}/{_annotation(node, 'cluster-name')}"


def _annotation(node: Node, name: str) -> str:
    return node.annotations.get(_CLUSTER_API + name, "")
