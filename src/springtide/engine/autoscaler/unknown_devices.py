"""Finds the pods that only a first node can tell about: those of MIG, MPS and time slices.

The catalog lists a type's cards, and not what a device plugin makes of them. So the template of a
group that has never had a node is lent the devices of one pod, and the other pods wait for its node.
"""

import re
from collections.abc import Collection, Container, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base import quantity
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
    """The `groups` to plan with, the `uids` of the pods that get a node, and those `waiting` for it."""

    groups: tuple[SizedGroup, ...]
    uids: Collection[str]
    waiting: Sequence[tuple[Sequence[Pod], str]]


def plan_device_trials(
    plan: ScaleUpPlan, groups: Sequence[SizedGroup], remembered: Container[str]
) -> DeviceTrials:
    """Choose at most one of a plan's stuck pods for each pool. `remembered` groups have had a node."""
    templates = [sized.template for sized in groups if isinstance(sized.template, NodeTemplate)]
    seen = [t for t in templates if t.origin or t.group.name in remembered]
    unseen = [t for t in templates if t.group.name not in remembered and _has_plain_gpus(t)]
    lent: dict[str, NodeTemplate] = {}
    uids, waiting = set(), list[Pod]()
    for stuck in plan.unschedulable:
        pod = stuck.pods[0]
        if stuck.pod_class.device_requests or pod.gang_links or virtual_owner(pod):
            continue
        # A pool has one device plugin, so a node of any type has answered for all.
        answered = {_pool(template) for template in seen if _lacking(template, pod.spec)}
        candidates = [t for t in unseen if _pool(t) not in answered and _may_fit(t, pod.spec)]
        if not set(map(_pool, lent.values())).isdisjoint(map(_pool, candidates)):
            waiting += stuck.pods
        elif candidates:
            lent |= {t.group.name: _with_devices_of(t, pod.spec) for t in candidates}
            uids.add(pod.uid)
            waiting += stuck.pods[1:]
    return DeviceTrials(
        groups=tuple(replace(s, template=lent.get(s.group.name, s.template)) for s in groups),
        uids=uids,
        waiting=[(waiting, _WAITING)] if waiting else [],
    )


def _pool(template: NodeTemplate) -> str:
    return pool_name(template.node, None) or template.group.name


def _has_plain_gpus(template: NodeTemplate) -> bool:
    is_plain = lookup(template.node.capacity, _GPU) is not None and not template.inventories
    return is_plain and has_catalog_devices(template)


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
