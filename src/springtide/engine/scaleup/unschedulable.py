"""Explains the pods that a plan cannot place, and finds the closest node group.

Groups rank by how little would have to change:

- the pod fits, but a limit prevents the scale-up
- devices are insufficient, or only a scheduler extender or the provisioner rejects the node
- CPU or memory is insufficient, or other pods conflict
- the template or its devices are unknown
- the pod's own constraints exclude the group
- the group has none of the pod's plain devices
"""

from collections.abc import Sequence
from typing import Final

import msgspec

from springtide.engine.placement import extenders
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.quota import QuotaShortage
from springtide.engine.scaleup.batches import PodBatch
from springtide.engine.templates import launch
from springtide.engine.templates.builder import NodeTemplate
from springtide.engine.templates.suitability import dra_cards
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection

LIMIT: Final = "limit"
"""The `rule` of a rejection caused by a scale-up limit."""
_LACKS_RESOURCE: Final = 5


class GroupEvaluation(msgspec.Struct, frozen=True, kw_only=True):
    """One group's result for a class. If `rejection` is None, only `limit` blocks it."""

    name: str
    template: NodeTemplate | Rejection
    rejection: Rejection | None
    limit: Rejection


class UnschedulablePods(msgspec.Struct, frozen=True, kw_only=True):
    """Pods of one class that the plan cannot place.

    `on_nodes` counts the rejections on existing nodes, and `message` is kube-scheduler's event for
    them. `on_groups` has each group's rejection, and `closest` names the group that is nearest to
    fitting. `shortages` is set if the namespace quota is the only obstacle. `causes` names the
    taints, selectors and device holders on existing nodes.
    """

    pods: tuple[Pod, ...]
    pod_class: PodClass
    on_nodes: tuple[tuple[Rejection, int], ...]
    message: str
    on_groups: tuple[tuple[str, Rejection], ...]
    closest: str
    shortages: tuple[QuotaShortage, ...] = ()
    causes: tuple[str, ...] = ()


GroupRejections = tuple[tuple[str, tuple[tuple[Rejection, int], ...]], ...]


def explain_unschedulable(
    batch: PodBatch,
    results: Sequence[GroupEvaluation],
    on_nodes: Sequence[tuple[Rejection, int]],
    *,
    message: str,
    shortages: tuple[QuotaShortage, ...] = (),
) -> UnschedulablePods:
    nearest = min(results, key=lambda result: _distance(result, batch.pod_class), default=None)
    return UnschedulablePods(
        pods=batch.pods,
        pod_class=batch.pod_class,
        on_nodes=tuple(on_nodes),
        message=message,
        on_groups=tuple((result.name, result.rejection or result.limit) for result in results),
        closest="" if nearest is None else nearest.name,
        shortages=shortages,
    )


def _distance(result: GroupEvaluation, pod_class: PodClass) -> tuple[int, int]:
    """Return a sort key for how close a group is to fitting; larger devices break ties."""
    families = {request.family for request in pod_class.device_requests}
    largest = _largest_device(result.template, families)
    rank = _rank(result, families, has_devices=largest > 0)
    return _LACKS_RESOURCE if _lacks_resource(result, pod_class) else rank, -largest


def _lacks_resource(result: GroupEvaluation, pod_class: PodClass) -> bool:
    """Return whether the group's nodes have none of a plain or DRA device that the pod requests."""
    template = result.template
    if result.rejection is None or isinstance(template, Rejection) or pod_class.device_requests:
        return False
    if result.rejection.rule == launch.RULE:
        return False
    if pod_class.info.spec.device_claims and not template.node.device_slices:
        return True
    offered = {*dict(template.node.allocatable), *dra_cards(template.node)}
    return any("/" in name and amount and name not in offered for name, amount in pod_class.amounts)


def _rank(result: GroupEvaluation, families: set[str], *, has_devices: bool) -> int:
    if result.rejection is None:
        return 0
    rule = result.rejection.rule
    if rule in families:
        return 1 if has_devices else 3
    if rule in {extenders.RULE, extenders.FAILURE, launch.RULE}:
        return 1
    if rule in {"profile", "template"}:
        return 3
    is_changeable = rule == "NodeResourcesFit" or not result.rejection.is_unresolvable
    return 2 if is_changeable else 4


def _largest_device(template: NodeTemplate | Rejection, families: set[str]) -> int:
    if isinstance(template, Rejection):
        return 0
    sizes = (
        device.memory_mib
        for family, inventory in template.inventories
        if family in families
        for device in inventory.devices
    )
    return max(sizes, default=0)
