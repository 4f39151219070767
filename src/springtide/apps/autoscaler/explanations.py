"""Words the autoscaler's events on pending pods, and its warnings about groups."""

from collections.abc import Iterable, Iterator, Sequence

from springtide.base.formatting import join_truncated
from springtide.engine.devices.reasons import NODE_UNREGISTERED
from springtide.engine.scaledown.results import Unremovable
from springtide.engine.scaleup.events import awaiting_message, not_triggered_message
from springtide.engine.scaleup.plan_types import ScaleUpPlan, SizedGroup
from springtide.engine.scaleup.unschedulable import LIMIT, UnschedulablePods
from springtide.engine.scheduler.framework.dynamic_resources import DynamicResources
from springtide.engine.templates.builder import NodeTemplate, TemplateSource
from springtide.model.accelerators import has_accelerators
from springtide.model.gang import GANG_SCHEDULER
from springtide.model.node_group import NodeGroup
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection
from springtide.state.checks.pools import UnknownDevices
from springtide.wire.autoscaler_status import KeptNode
from springtide.wire.documents import DecodedInput

Reasons = Sequence[tuple[Sequence[Pod], str]]
"""Pods that get no node, and why."""


def explain_unhelped(
    result: ScaleUpPlan, groups: Sequence[SizedGroup], objects: DecodedInput
) -> Reasons:
    devices = UnknownDevices(objects, groups)
    unhelped: list[tuple[Sequence[Pod], str]] = [
        (
            stuck.pods,
            _not_triggered(stuck, groups, devices)
            if stuck.on_nodes or stuck.on_groups
            else f"pod didn't trigger scale-up: {stuck.message}",
        )
        for stuck in result.unschedulable
    ]
    for outcome in result.gangs:
        if outcome.is_met:
            continue
        message = f"pod didn't trigger scale-up: {outcome.constraint or 'too few pods exist'}"
        if outcome.obstacle is not None:
            message = _not_triggered(outcome.obstacle, groups, devices)
        gang = outcome.gang
        unhelped.append(
            (gang.pods, f"{message} (gang {gang.key} needs {gang.minimum} pods at once)")
        )
    return unhelped


def explain_held(reasons: Reasons) -> Reasons:
    return [(pods, f"pod didn't trigger scale-up: {reason}") for pods, reason in reasons]


def explain_awaiting(result: ScaleUpPlan) -> Reasons:
    sizes = {name: before for name, before, _ in result.sizes}
    return [
        (
            [p for n in step.nodes for p in n.pods if p.spec.scheduler_name == GANG_SCHEDULER],
            awaiting_message(step.group.name),
        )
        for step in result.steps
        if step.size_after <= sizes[step.group.name]
    ]


def group_warnings(groups: Sequence[SizedGroup], entries: Sequence[NodeGroup]) -> Iterator[str]:
    provided = {sized.group.name: sized.group for sized in groups}
    for sized in groups:
        if isinstance(sized.template, NodeTemplate) and sized.template.outliers:
            yield f"In group {sized.group.name}, {sized.template.outliers}."
    for entry in entries:
        if (group := provided.get(entry.name)) is None:
            yield f"The NodeGroups entry {entry.name} is unused: the provider has no such group."
        elif entry.dra_driver and not (group.template and group.template.device_slices):
            yield f"draDriver of the NodeGroups entry {entry.name} is unused: no GPUs are known. Set instanceType."
        elif entry.max_size < group.max_size or entry.min_size > group.min_size:
            yield (
                f"minSize and maxSize of the NodeGroups entry {entry.name} are not enforced: the "
                f"provider allows {group.min_size} to {group.max_size} nodes. Set the limits there."
            )


def _not_triggered(
    stuck: UnschedulablePods, groups: Sequence[SizedGroup], devices: UnknownDevices
) -> str:
    if not groups:
        # Cluster Autoscaler's message would end after the colon.
        return "pod didn't trigger scale-up: no node group is known"
    rejections = stuck.on_groups
    message = not_triggered_message(rejection for _, rejection in rejections)
    if hint := _hints(rejections, groups):
        return message + hint
    lacks_devices = any(rejection.rule == DynamicResources.name for _, rejection in rejections)
    if lacks_devices and (unknown := devices.describe(stuck.pods[0])):
        return f"{message}; {unknown.removesuffix('.')}"
    return message


def _hints(rejections: Sequence[tuple[str, Rejection]], groups: Sequence[SizedGroup]) -> str:
    unregistered = {name for name, item in rejections if NODE_UNREGISTERED in item.reasons}
    for group in (sized.group for sized in groups if sized.group.name in unregistered):
        if group.missing_hami_plugin:
            return f". HAMi would not manage a node of {group.name}, as {group.missing_hami_plugin}"
    unsuitable = {name for name, item in rejections if item.rule != LIMIT}
    remembered = [
        sized.group.name
        for sized in groups
        if sized.group.name in unsuitable
        and isinstance(sized.template, NodeTemplate)
        and not (sized.size or sized.group.template)
    ]
    if remembered:
        return (
            f". Only a node that has left describes {join_truncated(remembered)}; "
            "if the node group has changed, start one node"
        )
    return _driver_hint(rejections, groups)


def _driver_hint(rejections: Iterable[tuple[str, Rejection]], groups: Sequence[SizedGroup]) -> str:
    """Name the empty groups that reject a claim because their GPUs count as a device plugin's."""
    rejecting = {name for name, rejection in rejections if rejection.rule == DynamicResources.name}
    names = [
        template.group.name
        for template in (sized.template for sized in groups if sized.group.name in rejecting)
        if isinstance(template, NodeTemplate)
        and template.source is TemplateSource.INPUT
        and has_accelerators(template.node)
        and not template.node.device_slices
    ]
    if not names:
        return ""
    return (
        f". If a DRA driver publishes the GPUs of {join_truncated(names)}, "
        "set template.draDriver in the group's NodeGroups entry. For other devices, set "
        "template.resourceSlices, or start one node"
    )


def kept_node(name: str, obstacle: Unremovable) -> KeptNode:
    """Return why a node stays, as the status says it."""
    pod = obstacle.pod.key if obstacle.pod else ""
    return KeptNode(name=name, reason=str(obstacle.rule), pod=pod, message=obstacle.message)
