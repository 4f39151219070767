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
    why: str


class NodePods(msgspec.Struct, frozen=True, kw_only=True):
    """A node's pods in order, and its blocked (`shut`) families."""

    held: tuple[ResidentPod, ...] = ()
    shut: tuple[BlockedFamily, ...] = ()


NO_PODS: Final = NodePods()


def place_node_pods(
    pods: Sequence[Pod], supply: ResolvedInventory, judge: DeviceEvaluator
) -> NodePods:
    """Place pods on an empty node, in order."""
    devices: Devices = dict(empty_devices(supply))
    held: list[ResidentPod] = []
    blocked: list[BlockedFamily] = []
    for pod in pods:
        result = _pod_fit(pod, supply, devices, judge)
        if isinstance(result, Rejection):
            blocked.append(BlockedFamily(family=result.rule, uid=pod.uid, why=result.text))
            continue
        held.append(ResidentPod(pod, result))
        for family, shares in result.shares:
            view = devices[family]
            assert isinstance(view, DeviceView)
            devices[family] = view.plus(shares)
    return NodePods(held=tuple(held), shut=tuple(blocked))


def empty_devices(supply: ResolvedInventory) -> tuple[tuple[str, DeviceView | Rejection], ...]:
    """Return a node's devices without usage."""
    return tuple(
        (family, empty_view(each) if isinstance(each, Inventory) else each)
        for family, each in supply.found
    )


def used_devices(
    supply: ResolvedInventory, standing: NodePods
) -> tuple[tuple[str, DeviceView | Rejection], ...]:
    """Return a node's devices with the usage of its pods."""
    devices: Devices = dict(empty_devices(supply))
    for each in standing.held:
        for family, shares in each.fit.shares:
            view = devices[family]
            assert isinstance(view, DeviceView)
            devices[family] = view.plus(shares)
    for family in {each.family for each in standing.shut}:
        if not isinstance(devices[family], Rejection):
            reasons = tuple(sorted({each.why for each in standing.shut if each.family == family}))
            devices[family] = Rejection(rule=family, reasons=reasons)
    return tuple(devices.items())


def _pod_fit(
    pod: Pod, supply: ResolvedInventory, devices: Devices, judge: DeviceEvaluator
) -> DeviceFit | Rejection:
    """Decode a pod's allocation or, if it has none, compute one."""
    allocations: list[Allocation] = []
    shares: list[tuple[str, tuple[DeviceShare, ...]]] = []
    is_annotated = False
    for name, family in recorded_on(pod, judge.families).items():
        decoded = family.decode(pod)
        is_annotated |= decoded is not None
        view = devices[name]
        if decoded is None or isinstance(view, Rejection):
            continue
        if isinstance(decoded, Rejection):
            return replace(decoded, rule=name)
        own = _translate_ids(decoded, view.inventory, dict(supply.ids))
        allocations.append(own)
        shares.append((name, family.shares(own, view.inventory)))
    if is_annotated:
        return DeviceFit(allocations=tuple(allocations), shares=tuple(shares))
    return _place(pod, devices, judge)


def _place(pod: Pod, devices: Devices, judge: DeviceEvaluator) -> DeviceFit | Rejection:
    pod_class = judge.class_of(pod)
    result = judge.answer(pod_class, devices.__getitem__)
    if not isinstance(result, Rejection):
        return result
    return impossible_allocation(result.rule, pod, result.text)


def _translate_ids(decoded: Allocation, inventory: Inventory, ids: dict[str, str]) -> Allocation:
    """Translate an allocation to this inventory's device IDs."""
    own_ids = {device.id for device in inventory.devices}

    def known_as(device_id: str) -> str:
        if device_id in ids:
            return ids[device_id]
        ours = _TEMPLATE_ID.fullmatch(device_id)
        known = "" if ours is None else f"template-{ANY_NODE}-{ours['index']}"
        return known if known in own_ids else device_id

    def own(grant: DeviceGrant) -> DeviceGrant:
        return replace(grant, device_id=known_as(grant.device_id))

    return replace(
        decoded,
        containers=tuple(tuple(map(own, grants)) for grants in decoded.containers),
        unclaimed=tuple((known_as(device_id), place) for device_id, place in decoded.unclaimed),
    )
