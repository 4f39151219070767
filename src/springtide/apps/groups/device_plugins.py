"""Checks that a device plugin would advertise the accelerators of an instance type."""

import re
from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from springtide.apps.groups.membership import DiscoveredPool
from springtide.apps.groups.variants import Variant
from springtide.base.taints import Taint, first_untolerated
from springtide.engine.devices.stock_plugins import hami_plugin_family_of
from springtide.engine.scaleup.causes import format_terms
from springtide.engine.templates.suitability import may_select
from springtide.model.accelerators import DRIVER_RESOURCES, accelerator_family, is_plugin_name
from springtide.model.node import Node
from springtide.model.node_labels import INSTANCE_TYPE
from springtide.model.workload import DaemonSet
from springtide.wire import catalog
from springtide.wire.documents import DecodedInput
from springtide.wire.pools.spec import PoolSpec

_OPERATOR: Final = re.compile(r"gpu-operator|neuron-operator")
_LABELERS: Final = {
    "feature.node.kubernetes.io/": re.compile(r"node-feature-discovery|\bnfd\b"),
    "nvidia.com/": re.compile(r"gpu-feature-discovery|\bgfd\b"),
}
"""The DaemonSets that add labels with a prefix to a node, once it has joined."""


class DevicePlugins:
    """The device plugins of one input."""

    def __init__(self, decoded: DecodedInput) -> None:
        self._decoded = decoded
        self._daemons = daemons = decoded.daemon_sets
        has_all_daemons = "DaemonSet" in decoded.listed_kinds or any(
            daemon.namespace == "kube-system" for daemon in daemons
        )
        # An operator creates its plugin's DaemonSet only when the first such node has joined.
        self._are_known = has_all_daemons and not any(
            _OPERATOR.search(item.key) for items in (daemons, decoded.pods) for item in items
        )
        self._added_prefixes = tuple(
            prefix
            for prefix, name in _LABELERS.items()
            if any(name.search(daemon.key) for daemon in daemons)
        )

    def missing(self, pool: DiscoveredPool, variant: Variant) -> str:
        """Return why a node of a catalog type would advertise none of its accelerators, or ''."""
        instance, template = catalog.instance_type(variant.instance_type), variant.template
        assert instance is not None
        assert template is not None
        family = next(filter(None, map(accelerator_family, instance.capacity())), "")
        # GKE brings its plugins, and they are DaemonSets only in some versions.
        is_included = instance.cloud == catalog.GCP or pool.spec.has_device_plugin
        if is_included or not (family and self._are_known):
            return ""
        drivers = self._decoded.device_objects.classes.keys() & DRIVER_RESOURCES.keys()
        if any(accelerator_family(DRIVER_RESOURCES[driver]) == family for driver in drivers):
            return ""
        plugins = self._of_family(family)
        # Devices on a node prove that a plugin runs, whatever its name.
        if any(_advertises(n, family) for n in (pool.nodes if plugins else self._decoded.nodes)):
            return ""
        taints = tuple(Taint(key=t.key, value=t.value, effect=t.effect) for t in template.taints)
        node = Node(name="", labels=instance.labels(template.labels), taints=taints)
        obstacles = [self.obstacle(daemon, instance, node) for daemon in plugins]
        return min(obstacles, default=f"no DaemonSet is a device plugin for {family}")

    def of_hami(self, family: str) -> list[DaemonSet]:
        """Return HAMi's device plugins for a family."""
        return [
            daemon
            for daemon in self._daemons
            if hami_plugin_family_of(daemon.labels, daemon.name) == family
        ]

    def unset_label(self, spec: PoolSpec, node: Node, family: str) -> str:
        """Return why HAMi's plugin, which runs on this node, would not run on the pool's next, or ''."""
        if self.unselected(node, family):
            return ""  # Something else has registered its devices.
        reason = self.unselected(replace(node, labels=_without_manual_labels(spec, node)), family)
        return reason and f"{reason}, which node group {spec.name} does not set"

    def unselected(self, node: Node, family: str) -> str:
        """Return which labels a running node lacks for HAMi's plugin, or ''."""
        plugins = self.of_hami(family)
        if not plugins or any(may_select(d.spec, node.labels, lambda _: False) for d in plugins):
            return ""
        return _requirement(plugins[0], node.labels)

    def runs_stock_plugin(self, spec: PoolSpec, node: Node, family: str) -> bool:
        """Return whether the vendor's own plugin would run on the next node like this one."""
        labels, hami = _without_manual_labels(spec, node), self.of_hami(family)
        return any(
            daemon not in hami and may_select(daemon.spec, labels, lambda _: False)
            for daemon in self._of_family(family)
        )

    def _of_family(self, family: str) -> list[DaemonSet]:
        return [d for d in self._daemons if "plugin" in d.name and is_plugin_name(d.key, family)]

    def obstacle(self, daemon: DaemonSet, instance: catalog.InstanceType, node: Node) -> str:
        """Return what keeps a DaemonSet off a new node, or ''."""
        labels, taints = node.labels, node.taints
        if (index := first_untolerated(taints, daemon.spec.tolerations)) is not None:
            return f"DaemonSet {daemon.key} does not tolerate its taint {taints[index].key}"

        def is_unknown(key: str) -> bool:
            if key.startswith(tuple(_LABELERS)):
                return key not in labels and key.startswith(self._added_prefixes)
            return key not in labels and instance.may_have_label(key)

        return "" if may_select(daemon.spec, labels, is_unknown) else _requirement(daemon, labels)


def _without_manual_labels(spec: PoolSpec, node: Node) -> dict[str, str]:
    """HAMi's instructions label nodes with kubectl, which reaches no later node."""
    defined = {*spec.template.labels, *(term.key for term in spec.requirements)}
    # A label with a prefix may come from the cloud or an agent.
    manual = {key for key in node.labels if "/" not in key and key not in defined}
    if instance := catalog.instance_type(node.labels.get(INSTANCE_TYPE, "")):
        manual -= {*instance.labels({}), *filter(instance.may_have_label, manual)}
    return {key: value for key, value in node.labels.items() if key not in manual}


def _requirement(daemon: DaemonSet, labels: Mapping[str, str]) -> str:
    spec = daemon.spec
    lacking = (f"{key}={value}" for key, value in spec.node_selector if labels.get(key) != value)
    selector = ", ".join(lacking) or format_terms(spec.required_node_terms or ())
    return f"DaemonSet {daemon.key} requires {selector}"


def _advertises(node: Node, family: str) -> bool:
    return any(amount.nano and accelerator_family(name) == family for name, amount in node.capacity)
