"""Discovers the groups of companion mode: what it can ask the other autoscaler for.

Unlike a report's groups, they keep their names and descriptions while nodes come and go, because
backoffs, requests and learned templates refer to both. So a pool is split only by the labels that a
request can name, and is described as if it were empty.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from springtide.apps.groups.assumptions import ASSUMED_GROWTH, Assumptions
from springtide.apps.groups.discovery import DocumentBuilder, is_closed
from springtide.apps.groups.membership import DiscoveredPool, assign_nodes
from springtide.apps.groups.offerings import Offerings
from springtide.apps.groups.pool_status import pool_statuses
from springtide.apps.groups.variants import Variant, variant_keys
from springtide.base.selectors import Operator
from springtide.edge.providers.companion import CompanionGroup
from springtide.engine.scheduler.dra.node_copy import slices_by_node
from springtide.model.accelerators import accelerator_family, has_accelerators
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup, SizeLimit
from springtide.model.node_labels import (
    GKE_POOL,
    INSTANCE_TYPE,
    KARPENTER_CAPACITY_TYPE,
    KARPENTER_INITIALIZED,
    POOL_LABELS,
    ZONE,
)
from springtide.wire import catalog
from springtide.wire.catalog.prices import list_price
from springtide.wire.config.nodegroups import GroupEntry
from springtide.wire.config.selector import NodeSelectorEntry
from springtide.wire.documents import DecodedInput
from springtide.wire.pools.autoscaler_status import GroupStatus
from springtide.wire.pools.definitions import PoolDefinitions
from springtide.wire.pools.spec import PoolSpec

_CHOICES: Final = frozenset({Operator.IN, Operator.NOT_IN, Operator.EXISTS})
_UNLISTED: Final = "Cluster Autoscaler does not list the node group; turn on its autoscaling"


def discover_companion_groups(
    decoded: DecodedInput,
    definitions: PoolDefinitions,
    remembered: Sequence[Node],
    *,
    for_karpenter: bool,
) -> tuple[dict[str, CompanionGroup], list[str]]:
    """Return the groups with devices, and warnings.

    The `remembered` nodes have left or stopped, and stand for their pools. The input's manifests are the pods
    that wait for a node.
    """
    builder = _CompanionBuilder(decoded, definitions, remembered, for_karpenter=for_karpenter)
    built = builder.build([*definitions.specs.values()], [*definitions.statuses.values()])
    return {group.name: builder.companion(group) for group in built.groups()}, builder.warnings


class _CompanionBuilder(DocumentBuilder):
    def __init__(
        self,
        decoded: DecodedInput,
        definitions: PoolDefinitions,
        remembered: Sequence[Node],
        *,
        for_karpenter: bool,
    ) -> None:
        super().__init__(decoded, "", definitions.limits)
        self.warnings: list[str] = []
        self._for_karpenter = for_karpenter
        self._remembered = remembered
        self._gone = {node.name for node in remembered}
        self._with_slices = slices_by_node(decoded.device_objects.slices.values())
        self._plain_offerings = Offerings(replace(decoded, manifests=()), Assumptions())
        self._origins: dict[str, tuple[DiscoveredPool, Variant]] = {}
        self._without_maximum: set[str] = set()

    def companion(self, group: NodeGroup) -> CompanionGroup:
        """Return a group of the built document with its nodes, and the labels to request."""
        if group.max_size >= ASSUMED_GROWTH and group.name in self._without_maximum:
            group = replace(group, size_limit=SizeLimit.UNKNOWN)
        if group.name not in self._origins:
            return CompanionGroup(group, {})
        pool, variant = self._origins[group.name]
        assert pool.spec.label is not None
        names = frozenset(node.name for node in variant.nodes) - self._gone
        if variant.labels and not self._is_requestable(pool, variant):
            names = frozenset()  # They are in the groups that it has been split into.
        template = group.template if variant.template else None
        if template and pool.is_karpenter and ZONE not in variant.labels:
            # That zone is some other node's, and a change of it would discard what was learned.
            labels = {k: v for k, v in template.labels.items() if not k.endswith("/zone")}
            template = replace(template, labels=labels)
        if template is None and variant.nodes and all(node.is_stopped for node in variant.nodes):
            template = replace(variant.nodes[0], name=f"template-{group.name}")
        # The other autoscaler maintains the minimum size.
        group = replace(group, min_size=0, selector=None, node_names=names, template=template)
        return CompanionGroup(
            replace(group, price=list_price(_instance_type(variant))),
            {pool.spec.label[0]: pool.spec.label[1], **variant.labels},
            absent=() if pool.is_managed else POOL_LABELS,
            variants=self._other_zones(pool, variant, template),
        )

    def _pools(
        self, specs: Sequence[PoolSpec], statuses: Sequence[GroupStatus], /
    ) -> list[DiscoveredPool]:
        pools = assign_nodes([*self._nodes, *self._remembered], specs, "", self._assumptions)
        matched = {status for pool in pools for status in pool_statuses(pool, statuses)}
        are_all_matched = bool(statuses) and len(matched) == len(statuses)
        kept = []
        for pool in pools:
            is_remembered = pool.spec not in specs and all(n.name in self._gone for n in pool.nodes)
            is_unlisted = are_all_matched and not pool_statuses(pool, statuses)
            is_deleted = is_remembered and is_unlisted
            if is_unlisted and not pool.spec.blocked_by:
                pool.spec = replace(pool.spec, blocked_by=_UNLISTED)
            if self._for_karpenter:
                is_ours = pool.spec.follows_pods
            else:
                is_ours = not (pool.is_karpenter or pool.spec.rules or is_deleted)
            if is_ours:
                kept.append(pool)
        return kept

    def _variants(self, pool: DiscoveredPool) -> list[Variant]:
        """Return the variants that can be requested, then those that only have nodes or requests."""
        spec, keys = pool.spec, self._requested_keys(pool)
        members, closed = [], []
        for node in pool.nodes:
            if not self._is_outdated(node, spec):
                members.append(node)
            elif node.name not in self._gone:
                closed.append(node)
        empty = DiscoveredPool(spec)
        offered = list(self._plain_offerings.variants(empty, ()))
        if not pool.is_karpenter:
            return _merged(offered, members, keys)
        wanted = list(self._offerings.variants(empty, ())) if self._decoded.manifests else []
        variants = _merged([*wanted, *offered], members, keys)
        if keys != [INSTANCE_TYPE]:
            # What was requested before a pod needed more labels is still on its way.
            variants += _merged(offered, members, [INSTANCE_TYPE])
        if closed:
            variants.append(Variant(labels={}, nodes=closed))
        return variants

    def _requested_keys(self, pool: DiscoveredPool) -> list[str]:
        """Return the labels, besides the pool's, whose values a request decides."""
        if pool.is_karpenter:
            # What no pod depends on is left to Karpenter, which knows the prices and the stock.
            fixed = {INSTANCE_TYPE, *pool.spec.template.labels}
            free = {ZONE, KARPENTER_CAPACITY_TYPE}
            free.update(
                t.key for t in pool.spec.requirements if t.operator in _CHOICES and all(t.values)
            )
            keys = (key for key in variant_keys(pool) if key in self._selected)
            return [INSTANCE_TYPE, *(key for key in keys if key in free - fixed)]
        is_gke = pool.spec.label is not None and pool.spec.label[0] == GKE_POOL
        has_zones = pool.spec.is_zonal or any(ZONE in node.labels for node in pool.nodes)
        return [ZONE] if is_gke and has_zones else []

    def _add_pool(
        self, pool: DiscoveredPool, variants: Sequence[Variant], statuses: Sequence[GroupStatus]
    ) -> None:
        with_devices = list(filter(self._has_devices, variants))
        if with_devices and pool.spec.label is None:
            self.warnings.append(
                f"Node group {pool.spec.name} is not scaled, because no label names it. "
                "Select its nodes in a NodeGroups document."
            )
        elif with_devices or not variants:
            known = len(self._groups)
            super()._add_pool(pool, with_devices, statuses)
            if pool.spec.max_size is None:
                self._without_maximum.update(list(self._groups)[known:])

    def _has_devices(self, variant: Variant) -> bool:
        instance = catalog.instance_type(_instance_type(variant))
        if instance and any(map(accelerator_family, instance.capacity())):
            return True
        if variant.template and any(map(accelerator_family, variant.template.capacity)):
            return True
        return any(map(self._shows_devices, variant.nodes))

    def _shows_devices(self, node: Node) -> bool:
        if node.name in self._gone or node.name in self._with_slices:
            return True
        return has_accelerators(node) or bool(self._hami_family(node))

    def _is_outdated(self, node: Node, spec: PoolSpec) -> bool:
        """A starting node stays in the group that has asked for it, or another would be bought."""
        has_started = KARPENTER_INITIALIZED in node.labels and self._shows_devices(node)
        return has_started and is_closed(Variant(labels={}, nodes=[node]), spec)

    def _is_requestable(self, pool: DiscoveredPool, variant: Variant) -> bool:
        return len(variant.labels) == len(self._requested_keys(pool))

    def _names(
        self, pool: DiscoveredPool, variants: Sequence[Variant]
    ) -> Iterator[tuple[Variant, dict[str, str], str]]:
        for variant in variants:
            name = "-".join([pool.spec.name, *variant.labels.values()])
            if pool.is_karpenter and not variant.labels:
                name += "-outdated"
            yield variant, dict(variant.labels), name

    def _selector(
        self, labels: dict[str, str], _variant: Variant, _nodes: Sequence[Node], /
    ) -> NodeSelectorEntry:
        """It need not be exact, because `companion` lists the members by name."""
        return NodeSelectorEntry(labels)

    def _entry(
        self,
        name: str,
        pool: DiscoveredPool,
        variant: Variant,
        selector: NodeSelectorEntry | None,
        statuses: Sequence[GroupStatus],
    ) -> GroupEntry:
        self._origins[name] = pool, variant
        entry = super()._entry(name, pool, variant, selector, statuses)
        if pool.is_karpenter:
            # The provider applies the NodePool's limits.
            size_max = len(variant.nodes) + ASSUMED_GROWTH
            entry = replace(entry, max_size=size_max if self._is_requestable(pool, variant) else 0)
        return replace(entry, ignored_taints=pool.spec.startup_taints)

    def _add_node_pool(self, spec: PoolSpec) -> str:
        """`KarpenterRules` adds them, as it does for the groups of a file."""
        return ""

    def _unset_label(self, pool: DiscoveredPool, node: Node, family: str) -> str:
        """The pods that another plugin could serve get their nodes from the other autoscaler."""
        reason = self._plugins.unset_label(pool.spec, node, family)
        if reason and pool.spec.has_unknown_labels:
            self.warnings.append(f"{reason}. Check that its launch template does.")
        return reason

    def _other_zones(
        self, pool: DiscoveredPool, variant: Variant, template: Node | None
    ) -> tuple[Mapping[str, str], ...]:
        """Return the zone labels among which the cloud picks."""
        if not pool.chooses_zone or template is None:
            return ()
        zones = self._plain_offerings.zones(pool.spec)
        labels = (*template.labels, *(variant.nodes[0].labels if variant.nodes else ()))
        keys = [key for key in labels if key.endswith("/zone")]
        return tuple(dict.fromkeys(keys, zone) for zone in zones) if zones[1:] else ()


def _merged(
    offered: Sequence[Variant], nodes: Sequence[Node], keys: Sequence[str]
) -> list[Variant]:
    """Return a variant for each set of values of these labels, with its first offering and its nodes."""
    first: dict[tuple[str, ...], Variant] = {}
    members: dict[tuple[str, ...], list[Node]] = {}
    for variant in offered:
        first.setdefault(tuple(variant.labels.get(key, "") for key in keys), variant)
    for node in nodes:
        members.setdefault(tuple(node.labels.get(key, "") for key in keys), []).append(node)
    return [
        replace(
            first.get(values, Variant(labels={})),
            labels=dict(zip(keys, values, strict=True)),
            nodes=members.get(values, ()),
        )
        for values in dict.fromkeys((*first, *members))
        if all(values)
    ]


def _instance_type(variant: Variant) -> str:
    if variant.instance_type or not variant.nodes:
        return variant.instance_type
    return variant.nodes[0].labels.get(INSTANCE_TYPE, "")
