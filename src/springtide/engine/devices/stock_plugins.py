"""Tells nodes with a vendor's stock device plugin from HAMi nodes, and which pods can use them.

Both plugins advertise the same resource, but HAMi's counts slots and fails every allocation that no
scheduler prepared. A missing registration alone therefore does not make a stock node.
"""

from collections.abc import Mapping
from functools import lru_cache
from typing import Final

from msgspec.structs import replace

from springtide.base.annotations import MARK_VERSION, POLICY_KEYS, STOCK_PLUGIN_ONLY
from springtide.engine.devices.family import DeviceFamily, DeviceRegistration
from springtide.model.device_model import DeviceModel
from springtide.model.node import Node
from springtide.model.pod import Container, Pod, PodSpec
from springtide.model.rejection import Rejection

COMPONENT_LABEL: Final = "app.kubernetes.io/component"
_FAMILY_BY_COMPONENT: Final = {
    "hami-device-plugin": "NVIDIA",
    "hami-ascend-device-plugin": "Ascend",
}
_SPECS_MAX: Final = 16_384


def hami_plugin_family(pod: Pod) -> str:
    """Return the family that a pod serves as HAMi's device plugin, or an empty string."""
    family = _FAMILY_BY_COMPONENT.get(pod.labels.get(COMPONENT_LABEL, ""), "")
    return family if family and pod.node_name and not pod.is_finished else ""


def hami_plugin_family_of(labels: Mapping[str, str], name: str) -> str:
    """Return that family for a DaemonSet, whose name in HAMi's chart is that of its component."""
    return _FAMILY_BY_COMPONENT.get(labels.get(COMPONENT_LABEL, name), "")


def is_hami_plugin(labels: Mapping[str, str]) -> bool:
    """Return whether these are the pod labels of one of HAMi's device plugins."""
    return labels.get(COMPONENT_LABEL) in _FAMILY_BY_COMPONENT


def hami_annotations(kind: DeviceRegistration, node: Node) -> list[str]:
    """Return the node's annotations that show that it is or was registered with HAMi."""
    return [key for key in (*kind.annotations, kind.handshake) if key in node.annotations]


@lru_cache(maxsize=256)
def stock_resources(family: DeviceFamily) -> frozenset[str]:
    """Return the family's resources that a stock device plugin can serve."""
    return frozenset(kind.count for kind in family.registrations() if kind.has_stock_plugin)


def is_stock_only(pod: Pod) -> bool:
    """Return whether admission has ruled out HAMi's nodes for the pod."""
    return STOCK_PLUGIN_ONLY in pod.annotations


def as_stock_only(pod: Pod) -> Pod:
    """Return a privileged pod as admission stores it."""
    return replace(pod, annotations={**pod.annotations, STOCK_PLUGIN_ONLY: MARK_VERSION})


class WholeDevices:
    """Finds the pods that the extender can also place on nodes with a stock device plugin."""

    def __init__(self, families: Mapping[str, DeviceFamily]) -> None:
        self._families = families
        self._selectors = frozenset(
            name for family in families.values() for name in family.relevant_annotations()
        ).difference(POLICY_KEYS)
        self._model_of_spec = lru_cache(maxsize=_SPECS_MAX)(self._build_model)

    def model(self, pod: Pod) -> DeviceModel | None:
        """Return the pod's device model, or None if it needs shares or particular devices."""
        # A selector that is added later does not take a privileged pod to HAMi's nodes.
        if is_stock_only(pod):
            return self._model_of_spec(pod.spec, avoids_hami=True)
        if not self._selectors.isdisjoint(pod.annotations):
            return None
        return self._model_of_spec(pod.spec, avoids_hami=False)

    def _build_model(self, spec: PodSpec, *, avoids_hami: bool) -> DeviceModel | None:
        per_node: set[tuple[str, str]] = set()
        for container in (*spec.init_containers, *spec.containers):
            names = {name for name, _ in (*container.requests, *container.limits)}
            for family in self._families.values():
                if names.isdisjoint(family.resource_names()):
                    continue
                if not _is_whole(container, family):
                    return None
                per_node.update((name, family.name) for name in names & stock_resources(family))
        if not per_node:
            return None
        counted = frozenset(name for name, _ in per_node)
        foreign = {family for name, family in per_node if avoids_hami and needs(spec, name)}
        return DeviceModel(
            counted=counted,
            per_node=tuple(sorted(per_node)),
            needs_plugin=True,
            foreign=tuple(sorted(foreign)),
        )


def needs(spec: PodSpec, resource: str) -> bool:
    """Return whether a container has a limit above zero, for which the kubelet calls the plugin."""
    for container in (*spec.init_containers, *spec.containers):
        if any(name == resource and quantity.nano for name, quantity in container.limits):
            return True
    return False


def _is_whole(container: Container, family: DeviceFamily) -> bool:
    """Return whether a container requests only a count, and what admission derives from that."""
    names = family.resource_names()
    requested = {pair for pair in (*container.requests, *container.limits) if pair[0] in names}
    counts = tuple(pair for pair in container.limits if pair[0] in stock_resources(family))
    bare = replace(container, requests=counts, limits=counts)
    admitted = family.admit(Pod(namespace="", name="", uid="", spec=PodSpec(containers=(bare,))))
    if isinstance(admitted, Rejection):
        return False
    derived = {(name, quantity.nano) for name, quantity in admitted.containers[0].limits}
    return all((name, quantity.nano) in derived for name, quantity in requested)
