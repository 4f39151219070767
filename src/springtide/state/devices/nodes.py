"""Finds out which nodes and node groups run HAMi's device plugin, and which a stock one."""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from msgspec.structs import replace

from springtide.engine.devices.family import DeviceFamily
from springtide.engine.devices.reasons import NODE_UNREGISTERED
from springtide.engine.devices.stock_plugins import hami_annotations, hami_plugin_family
from springtide.engine.scaleup.plan_types import SizedGroup
from springtide.engine.templates.builder import NodeTemplate, group_nodes
from springtide.engine.templates.device_profiles import profile_inventory, profile_of
from springtide.engine.templates.sanitize import mirror_labels
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
from springtide.model.resources import AmountList
from springtide.wire.documents import DecodedInput


class DeviceNodes:
    """The providers of the resources that count devices, such as `nvidia.com/gpu`.

    `family_of` maps those resources to their device family. HAMi provides `hami_resources` on some
    node or group, and a stock device plugin or a DRA driver provides `plain_resources`. `hami_nodes`
    are node names by family: the node or its group is registered or has a device profile. Where
    Springtide's extender runs, its own signs of a HAMi node count too.
    """

    def __init__(self, decoded: DecodedInput, families: Mapping[str, DeviceFamily]) -> None:
        self.families = families
        self._profiles = decoded.profiles
        sources = [
            (name, entry) for name, family in families.items() for entry in family.registrations()
        ]
        self._family_by_source = {entry.source: name for name, entry in sources}
        self._signs = sources if decoded.has_own_extender else []
        self._plugins: dict[str, set[str]] = {}
        for pod in decoded.pods if decoded.has_own_extender else ():
            if (family := hami_plugin_family(pod)) in families:
                self._plugins.setdefault(pod.node_name, set()).add(family)
        self.family_of = {entry.count: name for name, entry in sources}
        self.hami_nodes: dict[str, set[str]] = {name: set() for name in families}
        self.plain_resources = {
            device_class.extended_resource
            for device_class in decoded.device_objects.classes.values()
        }
        for node, hami_families in self._classify(decoded):
            for family in hami_families:
                self.hami_nodes[family].add(node.name)
            for name, quantity in node.allocatable:
                owner = self.family_of.get(name)
                if owner and owner not in hami_families and quantity.nano:
                    self.plain_resources.add(name)
        self.hami_resources = {
            name for name, family in self.family_of.items() if self.hami_nodes[family]
        }

    def with_templates(self, groups: Iterable[SizedGroup]) -> dict[str, frozenset[str]]:
        """Return `hami_nodes` plus the templates whose registration or device profile is unusable."""
        unusable = [
            (family, group.template.node.name)
            for group in groups
            if isinstance(group.template, NodeTemplate)
            for family, rejection in group.template.rejections
            if rejection.reasons != (NODE_UNREGISTERED,)
        ]
        return {
            family: frozenset(names).union(name for other, name in unusable if other == family)
            for family, names in self.hami_nodes.items()
        }

    def _classify(self, decoded: DecodedInput) -> Iterator[tuple[Node, set[str]]]:
        """Yield every node and group template with the families that HAMi manages on it."""
        by_name = {node.name: self._evidence(node) for node in decoded.nodes}
        is_mixed = any(by_name.values()) and any(
            self._advertised(node) for node in decoded.nodes if not by_name[node.name]
        )
        for group in decoded.groups:
            if is_mixed or group.profile or group.template is not None:
                yield from self._inherit(group, group_nodes(group, decoded.nodes), by_name)
        yield from ((node, by_name[node.name]) for node in decoded.nodes)

    def _inherit(
        self, group: NodeGroup, nodes: Sequence[Node], by_name: dict[str, set[str]]
    ) -> Iterator[tuple[Node, set[str]]]:
        """Extend a group's evidence to its nodes in `by_name`, and yield its template."""
        shared = {family for node in nodes for family in by_name[node.name]}
        # HAMi advertises slots and a stock plugin devices, so their amounts differ on equal hardware.
        amounts = {self._advertised(node) for node in nodes if by_name[node.name]}
        for node in nodes:
            if group.profile:
                by_name[node.name] |= self._evidence(node, group.profile)
            if self._advertised(node) in amounts:
                by_name[node.name] |= shared
        if group.template is not None:
            template = replace(group.template, labels=mirror_labels(group.template.labels))
            yield template, shared | self._evidence(template, group.profile)

    def _advertised(self, node: Node) -> AmountList:
        """Return the node's allocatable device counts."""
        return tuple(
            (name, quantity.value())
            for name, quantity in node.allocatable
            if name in self.family_of and quantity.nano
        )

    def _evidence(self, node: Node, profile_name: str = "") -> set[str]:
        """Return the families that the node registers or that its device profile describes."""
        by_source = self._family_by_source
        families = {by_source[key] for key in node.annotations if key in by_source}
        for name, _ in node.capacity:
            if name in by_source:
                families.add(by_source[name])
        families.update(self._plugins.get(node.name, ()))
        for name, kind in self._signs:
            if kind.has_stock_plugin and hami_annotations(kind, node):
                families.add(name)
        profile = profile_of(node, self._profiles, group_profile=profile_name)
        if profile is not None:
            families.update(
                name for name in self.families if profile_inventory(name, profile) is not None
            )
        return families
