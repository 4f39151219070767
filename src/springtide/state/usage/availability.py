"""Whether a node and its pods run, and whether it takes new ones."""

from collections.abc import Container, Sequence
from typing import Final

from springtide.base.taints import BLOCKING_EFFECTS, DELETION_TAINT
from springtide.base.timestamps import parse_timestamp
from springtide.model.device_requests import device_containers, main_containers
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.resource_claims import DraObjects
from springtide.model.step import Step
from springtide.state.present import is_dated, present_s
from springtide.state.usage.records import NodeDevices
from springtide.wire.documents import DecodedInput

_DOWN_TAINTS: Final = frozenset(
    f"node.kubernetes.io/{name}" for name in ("not-ready", "unreachable", "out-of-service")
)
_REMOVAL_TAINTS: Final = frozenset({DELETION_TAINT, "karpenter.sh/disrupted"})
_CORDON_TAINTS: Final = _REMOVAL_TAINTS | {"node.kubernetes.io/unschedulable"}
_BLOCKING_CONDITIONS: Final = {
    "node.kubernetes.io/disk-pressure": "DiskPressure",
    "node.kubernetes.io/pid-pressure": "PIDPressure",
    "node.kubernetes.io/network-unavailable": "NetworkUnavailable",
}
"""By their taints. MemoryPressure keeps off only the pods that request no CPU or memory."""


def blocking_condition(node: Node) -> str:
    """Return the condition that keeps new pods off a ready node, or ''."""
    keys = (taint.key for taint in node.taints if taint.effect in BLOCKING_EFFECTS)
    return next((_BLOCKING_CONDITIONS[key] for key in keys if key in _BLOCKING_CONDITIONS), "")


def is_down(node: Node) -> bool:
    if not node.is_ready:
        return True
    taints = {(item.key, item.effect) for item in node.taints if item.key in _DOWN_TAINTS}
    if node.conditions.get("Ready") == "True":
        # The node controller lifts this one seconds after the other, and new pods tolerate it.
        taints.discard(("node.kubernetes.io/not-ready", "NoExecute"))
    return any(effect in BLOCKING_EFFECTS for _, effect in taints)


def is_running(pod: Pod, dra: DraObjects | None = None) -> bool:
    """Return whether the kubelet reports a pod as ready, or a container with devices as running."""
    if pod.ready == "True":
        return True
    names = [*main_containers(pod, dra), *device_containers(pod.spec.init_containers, pod, dra)]
    return any(item.is_running and item.name in names for item in pod.container_statuses)


def may_be_starting(node: Node, counted: NodeDevices) -> bool:
    """Return whether a node is in a state through which every new one passes."""
    # A kubelet that has fallen silent, or whose pods hold devices, has been up before.
    if is_cordoned(node) or node.conditions.get("Ready") == "Unknown":
        return False
    if any(device.shares for device in counted.devices):
        return False
    offers_none = bool(counted.devices) and all(item.is_unhealthy for item in counted.devices)
    return offers_none or counted.is_down


def young_nodes(nodes: Sequence[Node], decoded: DecodedInput) -> set[str]:
    """Return the names of those nodes that have not had their time to start, by the input's present."""
    if not (nodes and is_dated(decoded)):
        return set()
    since_s = present_s(decoded) - Step.JOIN.normal_s
    return {node.name for node in nodes if node.created and parse_timestamp(node.created) > since_s}


def is_cordoned(node: Node) -> bool:
    """Return whether a user or an autoscaler has closed the node to new pods."""
    return node.is_unschedulable or _has_taint(node, _CORDON_TAINTS)


def is_being_removed(node: Node) -> bool:
    return _has_taint(node, _REMOVAL_TAINTS)


def _has_taint(node: Node, keys: Container[str]) -> bool:
    return any(taint.key in keys and taint.effect in BLOCKING_EFFECTS for taint in node.taints)
