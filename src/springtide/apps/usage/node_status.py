"""Says whether a node's devices can take new pods, and what to do if not."""

from springtide.apps.usage.report import NodeStatus
from springtide.base.formatting import pluralize
from springtide.model.accelerators import (
    WHOLE_DEVICE_RESOURCES,
    accelerator_evidence,
    accelerator_family,
)
from springtide.model.node import Node
from springtide.state.usage.availability import is_being_removed, is_cordoned, is_down


def node_status(
    node: Node, *, unhealthy: int, error: str, has_devices: bool
) -> tuple[NodeStatus, str, str]:
    """Return the status, the problem and its remedy."""
    if is_down(node):
        return NodeStatus.NOT_READY, "It is not ready.", "Check the kubelet, or replace the node."
    if is_being_removed(node):
        return NodeStatus.CORDONED, "An autoscaler is removing it.", "Wait for the drain to end."
    if is_cordoned(node):
        return NodeStatus.CORDONED, "It takes no new pods.", "Uncordon or remove the node."
    if error:
        problem = f"{error.removesuffix('.')}."
    elif unhealthy:
        problem = f"It has {pluralize(unhealthy, 'unhealthy device')}."
    elif has_devices or not (problem := _unadvertised(node)):
        return NodeStatus.READY, "", ""
    return NodeStatus.DEGRADED, problem, "Check the driver and the device plugin."


def _unadvertised(node: Node) -> str:
    for family in map(accelerator_family, WHOLE_DEVICE_RESOURCES):
        if evidence := accelerator_evidence(node, family):
            return f"It has {family} devices ({evidence}) but offers none."
    return ""
