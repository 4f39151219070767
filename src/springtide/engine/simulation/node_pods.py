"""Applies the pods listed on a node to its empty devices, in order.

A pod with allocation annotations holds those devices; any other is placed as the extender would
place it. If that fails, the family is blocked on the node, so that unknown usage never looks free.
"""

import re
from collections.abc import Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.engine.devices.family import recorded_on
from springtide.engine.devices.rejections import impossible_allocation
from springtide.engine.simulation.evaluator import DeviceEvaluator, DeviceFit
from springtide.engine.simulation.inventory import ANY_NODE, ResolvedInventory
from springtide.model.device import (
    Allocation,
    DeviceGrant,
    DeviceShare,
    DeviceView,
    Inventory,
    empty_view,
)
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection

_TEMPLATE_ID: Final = re.compile(r"template-.*-(?P<index>[0-9]+)")
"""Device IDs generated for this node or another copy of its template."""

Devices = dict[str, DeviceView | Rejection]


class ResidentPod(msgspec.Struct, frozen=True):
    """A pod and its allocations."""

    pod: Pod
    fit: DeviceFit


class BlockedFamily(msgspec.Struct, frozen=True, kw_only=True):
    """A family that is blocked because this pod's usage is unknown."""

    family: str
    uid: str
    reason: str


class NodePods(msgspec.Struct, frozen=True, kw_only=True):
    """A node's pods in order, and its blocked families."""

    pods: tuple[ResidentPod, ...] = ()
    blocked: tuple[BlockedFamily, ...] = ()


NO_PODS: Final = NodePods()


def place_node_pods(
    pods: Sequence[Pod], resolved: ResolvedInventory, evaluator: DeviceEvaluator
) -> NodePods:
    """Place pods on an empty node, in order."""
    devices: Devices = dict(empty_devices(resolved))
    residents: list[ResidentPod] = []
    blocked: list[BlockedFamily] = []
    for pod in pods:
        result = _pod_fit(pod, resolved, devices, evaluator)
        if isinstance(result, Rejection):
            blocked.append(BlockedFamily(family=result.rule, uid=pod.uid, reason=result.text))
            continue
        residents.append(ResidentPod(pod, result))
        for family, shares in result.shares:
            view = devices[family]
            assert isinstance(view, DeviceView)
            devices[family] = view.plus(shares)
    return NodePods(pods=tuple(residents), blocked=tuple(blocked))


def empty_devices(resolved: ResolvedInventory) -> tuple[tuple[str, DeviceView | Rejection], ...]:
    """Return a node's devices without usage."""
    return tuple(
        (family, empty_view(entry) if isinstance(entry, Inventory) else entry)
        for family, entry in resolved.by_family
    )


def used_devices(
    resolved: ResolvedInventory, node_pods: NodePods
) -> tuple[tuple[str, DeviceView | Rejection], ...]:
    """Return a node's devices with the usage of its pods."""
    devices: Devices = dict(empty_devices(resolved))
    for resident in node_pods.pods:
        for family, shares in resident.fit.shares:
            view = devices[family]
            assert isinstance(view, DeviceView)
            devices[family] = view.plus(shares)
    for family in {entry.family for entry in node_pods.blocked}:
        if not isinstance(devices[family], Rejection):
            reasons = tuple(
                sorted({entry.reason for entry in node_pods.blocked if entry.family == family})
            )
            devices[family] = Rejection(rule=family, reasons=reasons)
    return tuple(devices.items())


def _pod_fit(
    pod: Pod, resolved: ResolvedInventory, devices: Devices, evaluator: DeviceEvaluator
) -> DeviceFit | Rejection:
    """Decode a pod's allocation or, if it has none, compute one."""
    allocations: list[Allocation] = []
    shares: list[tuple[str, tuple[DeviceShare, ...]]] = []
    is_annotated = False
    for name, family in recorded_on(pod, evaluator.families).items():
        decoded = family.decode(pod)
        is_annotated |= decoded is not None
        view = devices[name]
        if decoded is None or isinstance(view, Rejection):
            continue
        if isinstance(decoded, Rejection):
            return replace(decoded, rule=name)
        allocation = _translate_ids(decoded, view.inventory, dict(resolved.ids))
        allocations.append(allocation)
        shares.append((name, family.shares(allocation, view.inventory)))
    if is_annotated:
        return DeviceFit(allocations=tuple(allocations), shares=tuple(shares))
    return _place(pod, devices, evaluator)


def _place(pod: Pod, devices: Devices, evaluator: DeviceEvaluator) -> DeviceFit | Rejection:
    pod_class = evaluator.class_of(pod)
    result = evaluator.allocate(pod_class, devices.__getitem__)
    if not isinstance(result, Rejection):
        return result
    return impossible_allocation(result.rule, pod, result.text)


def _translate_ids(decoded: Allocation, inventory: Inventory, ids: dict[str, str]) -> Allocation:
    """Translate an allocation to this inventory's device IDs."""
    template_ids = {device.id for device in inventory.devices}

    def translate_id(device_id: str) -> str:
        if device_id in ids:
            return ids[device_id]
        match = _TEMPLATE_ID.fullmatch(device_id)
        template_id = "" if match is None else f"template-{ANY_NODE}-{match['index']}"
        return template_id if template_id in template_ids else device_id

    def translate_grant(grant: DeviceGrant) -> DeviceGrant:
        return replace(grant, device_id=translate_id(grant.device_id))

    return replace(
        decoded,
        containers=tuple(tuple(map(translate_grant, grants)) for grants in decoded.containers),
        unclaimed=tuple((translate_id(device_id), slot) for device_id, slot in decoded.unclaimed),
    )
