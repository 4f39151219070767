"""Says whether a node's devices can take new pods, and what to do if not."""

from collections.abc import Sequence
from typing import Final

from springtide.apps.usage.report import NodeStatus
from springtide.base.formatting import pluralize
from springtide.model.accelerators import accelerator_evidence, is_device_plugin
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.state.usage.availability import (
    blocking_condition,
    is_being_removed,
    is_cordoned,
    is_down,
)
from springtide.state.usage.records import NodeDevices

STARTING: Final = "It is starting."
_UPGRADE_LABEL: Final = "nvidia.com/gpu-driver-upgrade-state"
_NOT_UPGRADING: Final = frozenset({"", "upgrade-required", "upgrade-done"})
"""In these states, NVIDIA's GPU Operator has not cordoned the node, or has uncordoned it again."""


def node_status(
    node: Node, counted: NodeDevices, pods: Sequence[Pod]
) -> tuple[NodeStatus, str, str]:
    """Return the status, the problem and its remedy. `pods` are those on the node."""
    if is_down(node):
        return NodeStatus.NOT_READY, "It is not ready.", "Check the kubelet, or replace the node."
    if is_being_removed(node):
        return NodeStatus.CORDONED, "An autoscaler is removing it.", "Wait for the drain to end."
    if is_cordoned(node) and node.labels.get(_UPGRADE_LABEL, "") not in _NOT_UPGRADING:
        return NodeStatus.CORDONED, *_driver_upgrade(node, pods)
    if is_cordoned(node):
        return NodeStatus.CORDONED, "It is cordoned.", "Uncordon or remove the node."
    if condition := blocking_condition(node):
        return NodeStatus.DEGRADED, f"It has {condition}.", "Clear that, or replace the node."
    if problem := _device_problem(node, counted):
        return NodeStatus.DEGRADED, problem, "Check the driver and the device plugin."
    return NodeStatus.READY, "", ""


def _driver_upgrade(node: Node, pods: Sequence[Pod]) -> tuple[str, str]:
    """Return the problem and the remedy. The operator uncordons the node once the driver works."""
    problem = (
        f"It is cordoned for a driver upgrade ({_UPGRADE_LABEL}={node.labels[_UPGRADE_LABEL]})"
    )
    unready = [pod for pod in pods if pod.ready == "False" and is_device_plugin(pod, "NVIDIA")]
    if not unready:
        return f"{problem}.", "If that lasts, read the GPU Operator's log."
    # A plugin waits for its driver.
    pod = min(unready, key=lambda pod: ("driver" not in pod.name, pod.name))
    remedy = f"If that lasts, see `kubectl describe pod -n {pod.namespace} {pod.name}`."
    return f"{problem}, and pod {pod.name} is not ready.", remedy


def _device_problem(node: Node, counted: NodeDevices) -> str:
    if counted.error:
        return f"{counted.error.removesuffix('.')}."
    if counted.missing == len(counted.devices) == 1:
        evidence = accelerator_evidence(node, counted.devices[0].kind.family) or "its instance type"
        return f"It has at least one device ({evidence}) but offers none."
    if counted.missing:
        offered = len(counted.devices) - counted.missing
        return f"It has {pluralize(len(counted.devices), 'device')} but offers {offered or 'none'}."
    unhealthy = sum(device.is_unhealthy for device in counted.devices)
    return f"It has {pluralize(unhealthy, 'unhealthy device')}." if unhealthy else ""
