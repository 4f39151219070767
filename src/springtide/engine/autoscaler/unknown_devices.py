"""Finds the pods that only a first node can tell about: those of MIG, MPS and time slices.

The catalog lists a type's cards, and not what a device plugin makes of them. So the template of a
group that has never had a node is lent the devices of one pod, and the other pods wait for its node.
"""

import re
from collections.abc import Collection, Container, Iterator, Mapping, Sequence
from math import inf
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base import quantity
from springtide.engine.placement.classes import PodClassifier
from springtide.engine.scaleup.batches import batch_pods
from springtide.engine.scaleup.plan_types import ScaleUpPlan, SizedGroup
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.engine.templates.builder import NodeTemplate
from springtide.engine.templates.launch import accelerator_names
from springtide.engine.templates.suitability import (
    has_catalog_devices,
    is_suitable,
    shortages,
    unmodelled_division,
)
from springtide.model.accelerators import labelled_product
from springtide.model.capacity_request import virtual_owner
from springtide.model.mig_config import MIG_CONFIG, config_may_offer
from springtide.model.node_group import pool_name
from springtide.model.pod import Pod, PodSpec
from springtide.model.resources import lookup

_GPU: Final = "nvidia.com/gpu"
SHARED_GPUS: Final = re.compile(r"nvidia\.com/gpu\.shared|volcano\.sh/vgpu-(number|memory|cores)")
"""A plugin may advertise these on every node, so that no label of the group shows it."""
_WITHOUT_MIG: Final = re.compile(r"(?i)\b(t4g?|a10g?|l4|l40s?|v100|m60)\b")
_WAITING: Final = "the devices of an empty group are unknown; one new node is tried first"


class DeviceTrials(msgspec.Struct, frozen=True, kw_only=True):
    """The `groups` to plan with, and the pods that are `waiting` for a trial node.

    `lent` has the groups that have been lent the devices of a pod, by its UID.
    """

    groups: tuple[SizedGroup, ...]
    lent: Mapping[str, Collection[str]]
    waiting: Sequence[tuple[Sequence[Pod], str]]

    def unused(self, plan: ScaleUpPlan) -> set[str]:
        """Return the UIDs of the pods that a plan has given no trial node."""
        steps = ((s.group.name, p.uid) for s in plan.steps for node in s.nodes for p in node.pods)
        return self.lent.keys() - {uid for name, uid in steps if name in self.lent.get(uid, ())}


def plan_device_trials(
    plan: ScaleUpPlan,
    groups: Sequence[SizedGroup],
    classifier: PodClassifier,
    *,
    remembered: Container[str],
    skipped: Container[str],
) -> DeviceTrials:
    """Choose at most one pod for each pool, except those with a `skipped` UID and their like.

    The `remembered` groups have had a node.
    """
    seen, unseen = [], []
    for sized in groups:
        if not isinstance(template := sized.template, NodeTemplate) or template.inventories:
            continue
        if template.origin or sized.group.name in remembered:
            seen.append(template)
        elif has_catalog_devices(template) and lookup(template.node.capacity, _GPU) is not None:
            unseen.append(template)
    closed = {sized.group.name for sized in groups if not sized.may_gain_node}
    templates: dict[str, NodeTemplate] = {}
    lent, waiting = {}, list[Pod]()
    wanting = _wanting(plan, classifier) if unseen else ()
    for pods, priority in wanting:
        pod = pods[0]
        if pod.uid in skipped or pod.gang_links or virtual_owner(pod):
            continue
        candidates = [
            template
            for template in _candidates(pod.spec, seen, unseen)
            if template.group.priority > priority and template.group.name not in closed
        ]
        if not set(map(_pool, templates.values())).isdisjoint(map(_pool, candidates)):
            waiting += pods
        elif candidates:
            templates |= {t.group.name: _with_devices_of(t, pod.spec) for t in candidates}
            lent[pod.uid] = {template.group.name for template in candidates}
            waiting += pods[1:]
    return DeviceTrials(
        groups=tuple(replace(s, template=templates.get(s.group.name, s.template)) for s in groups),
        lent=lent,
        waiting=[(waiting, _WAITING)] if waiting else [],
    )


def _wanting(plan: ScaleUpPlan, classifier: PodClassifier) -> Iterator[tuple[Sequence[Pod], float]]:
    """Yield equal pods without HAMi's devices, and the priority of the group that they would get."""
    yield from ((s.pods, -inf) for s in plan.unschedulable if not s.pod_class.device_requests)
    sizes = {name: size for name, size, _ in plan.sizes}
    for step in plan.steps:
        if step.size_after > sizes[step.group.name]:
            batches = batch_pods([pod for node in step.nodes for pod in node.pods], classifier)
            priority = step.group.priority
            yield from ((b.pods, priority) for b in batches if not b.pod_class.device_requests)


def _candidates(
    spec: PodSpec, seen: Sequence[NodeTemplate], unseen: Sequence[NodeTemplate]
) -> list[NodeTemplate]:
    """Return the templates whose first node may have the devices of a pod."""
    # A pool has one device plugin, so a node of any type has answered for all.
    refuted = {_pool(template) for template in seen if _lacking(template, spec)}
    shown = set(map(_pool, seen))
    possible = [t for t in unseen if _pool(t) not in refuted and _may_fit(t, spec)]
    likely = [t for t in possible if unmodelled_division(t) or _pool(t) in shown]
    if likely or seen:
        return likely
    # Only a setting for the whole cluster is left, which the cheapest node shows as well as any.
    return sorted(possible, key=lambda template: template.group.price or inf)[:1]


def _pool(template: NodeTemplate) -> str:
    return pool_name(template.node, None) or template.group.name


def _lacking(template: NodeTemplate, spec: PodSpec) -> set[str]:
    return set(accelerator_names(spec)).intersection(shortages(template, spec))


def _may_fit(template: NodeTemplate, spec: PodSpec) -> bool:
    lacking = _lacking(template, spec)
    return (
        bool(lacking)
        and all(_may_offer(template, name) for name in lacking)
        and is_suitable(template, spec, unknown_resources=lacking)
    )


def _may_offer(template: NodeTemplate, resource: str) -> bool:
    node, is_divided = template.node, bool(unmodelled_division(template))
    if not resource.startswith("nvidia.com/mig-"):
        return bool(SHARED_GPUS.fullmatch(resource)) or (resource == _GPU and is_divided)
    is_configured = MIG_CONFIG not in node.labels or config_may_offer(node, resource)
    has_mig = not _WITHOUT_MIG.search(labelled_product(node.labels, _GPU))
    return is_divided and is_configured and has_mig


def _with_devices_of(template: NodeTemplate, spec: PodSpec) -> NodeTemplate:
    node, requests = template.node, pod_requests(spec)
    lent = {name: quantity.from_int(requests[name]) for name in _lacking(template, spec)}
    allocatable = tuple(sorted((dict(node.allocatable) | lent).items()))
    return replace(template, node=replace(node, allocatable=allocatable))
