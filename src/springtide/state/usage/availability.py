"""Whether a node and its pods run, and whether it takes new ones."""

from collections.abc import Container
from typing import Final

from springtide.base.taints import BLOCKING_EFFECTS, DELETION_TAINT
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.state.timeline.containers import device_containers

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
    return not node.is_ready or _has_taint(node, _DOWN_TAINTS)


def is_running(pod: Pod) -> bool:
    """Return whether the kubelet reports a pod as ready, or a container with devices as running."""
    if pod.ready == "True":
        return True
    names = device_containers(pod) or [container.name for container in pod.spec.containers]
    return any(item.is_running and item.name in names for item in pod.container_statuses)


def is_cordoned(node: Node) -> bool:
    """Return whether a user or an autoscaler has closed the node to new pods."""
    return node.is_unschedulable or _has_taint(node, _CORDON_TAINTS)


def is_being_removed(node: Node) -> bool:
    return _has_taint(node, _REMOVAL_TAINTS)


def _has_taint(node: Node, keys: Container[str]) -> bool:
    return any(taint.key in keys and taint.effect in BLOCKING_EFFECTS for taint in node.taints)
