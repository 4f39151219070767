"""Counts the nodes of a group that are on their way, so that a report does not add them again."""

from collections.abc import Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from springtide.base.taints import DELETION_TAINT
from springtide.engine.autoscaler.readiness import check_devices, is_initialized
from springtide.engine.devices.family import DeviceFamily
from springtide.engine.scaleup.plan_types import SizedGroup
from springtide.engine.templates.builder import NodeTemplate, TemplateInputs
from springtide.engine.templates.sanitize import STARTUP_TAINTS, TRANSIENT_TAINTS
from springtide.model.device_requests import Certainty, pod_requests_devices
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.model.resource_claims import DraObjects
from springtide.model.scale_up_status import ScaleUpStatus

_LEAVING: Final = {DELETION_TAINT, "node.kubernetes.io/unreachable", *TRANSIENT_TAINTS}.difference(
    STARTUP_TAINTS
)


def with_upcoming(
    sized: SizedGroup,
    status: ScaleUpStatus,
    members: Sequence[Node],
    inputs: TemplateInputs,
    families: Mapping[str, DeviceFamily],
    *,
    pods: Sequence[Pod],
) -> SizedGroup:
    """Return the group with the nodes that are requested, or registered and not yet usable."""
    template = sized.template
    if not isinstance(template, NodeTemplate):
        return sized

    def is_starting(node: Node) -> bool:
        if node.is_unschedulable or any(taint.key in _LEAVING for taint in node.taints):
            return False
        if node.conditions and not is_initialized(node, sized.group.ignored_taints):
            return True
        registered, slices = inputs.registered[node.name], inputs.slices_on.get(node.name, ())
        check = check_devices(
            node, registered, slices, template=template, profile=None, families=families
        )
        return bool(check.missing)

    new = {*status.young, *(name for name, _ in status.stalled)}
    starting = sorted(node.name for node in members if node.name in new and is_starting(node))
    # A Ready node keeps a not-ready taint for some seconds, and pods tolerate it by default.
    if ready := {node.name for node in members if node.is_ready}.intersection(starting):
        used = {
            pod.node_name
            for pod in pods
            if pod.node_name in ready and has_devices(pod, inputs.devices)
        }
        starting = [name for name in starting if name not in used]
    return replace(
        sized,
        size=sized.size + status.requested,
        absent=status.requested,
        upcoming=status.requested + len(starting),
        upcoming_names=(*starting, *status.claims),
    )


def has_devices(pod: Pod, objects: DraObjects) -> bool:
    is_asking = pod_requests_devices(pod, objects) is Certainty.YES
    return is_asking and not (pod.is_daemon or pod.is_finished)
