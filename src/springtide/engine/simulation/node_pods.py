"""The pods that stand on a node, really or hypothetically, put on its empty devices one by one.

A pod that tells what it holds, in the annotations that the scheduler writes, holds that; one that does not
gets what the live scheduler would give it now. Where that cannot be said, the node takes no further pod of
the family: an unknown share must not look free.
"""

import re
from collections.abc import Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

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
"""Ids that a simulation gave to devices, of this node or of another copy of its template."""

Devices = dict[str, DeviceView | Rejection]


class ResidentPod(msgspec.Struct, frozen=True):
    """What one pod holds."""

    pod: Pod
    fit: DeviceFit


class BlockedFamily(msgspec.Struct, frozen=True, kw_only=True):
    """Why a node takes no further pods of a family: what this pod holds is not known."""

    family: str
    uid: str
    why: str


class NodePods(msgspec.Struct, frozen=True, kw_only=True):
    """What is on a node, in order."""

    held: tuple[ResidentPod, ...] = ()
    shut: tuple[BlockedFamily, ...] = ()


NO_PODS: Final = NodePods()


def place_node_pods(
    pods: Sequence[Pod], supply: ResolvedInventory, judge: DeviceEvaluator
) -> NodePods:
    """Put pods on the empty node, one after the other."""
    devices: Devices = dict(empty_devices(supply))
    held: list[ResidentPod] = []
    shut: list[BlockedFamily] = []
    for pod in pods:
        answer = _pod_fit(pod, supply, devices, judge)
        if isinstance(answer, Rejection):
            shut.append(BlockedFamily(family=answer.rule, uid=pod.uid, why=answer.text))
            continue
        held.append(ResidentPod(pod, answer))
        for family, shares in answer.shares:
            view = devices[family]
            assert isinstance(view, DeviceView)
            devices[family] = view.plus(shares)
    return NodePods(held=tuple(held), shut=tuple(shut))


def empty_devices(supply: ResolvedInventory) -> tuple[tuple[str, DeviceView | Rejection], ...]:
    """Return the devices of a node on which nobody stands."""
    return tuple(
        (family, empty_view(each) if isinstance(each, Inventory) else each)
        for family, each in supply.found
    )


def used_devices(
    supply: ResolvedInventory, standing: NodePods
) -> tuple[tuple[str, DeviceView | Rejection], ...]:
    """Return the devices of a node with what is in use of them."""
    devices: Devices = dict(empty_devices(supply))
    for each in standing.held:
        for family, shares in each.fit.shares:
            view = devices[family]
            assert isinstance(view, DeviceView)
            devices[family] = view.plus(shares)
    for family in {each.family for each in standing.shut}:
        if not isinstance(devices[family], Rejection):
            whys = tuple(sorted({each.why for each in standing.shut if each.family == family}))
            devices[family] = Rejection(rule=family, reasons=whys)
    return tuple(devices.items())


def _pod_fit(
    pod: Pod, supply: ResolvedInventory, devices: Devices, judge: DeviceEvaluator
) -> DeviceFit | Rejection:
    """Return what a pod holds, as it says or else as it would be placed."""
    given: list[Allocation] = []
    shares: list[tuple[str, tuple[DeviceShare, ...]]] = []
    is_said = False
    for name, family in judge.families.items():
        said = family.decode(pod)
        is_said |= said is not None
        view = devices[name]
        if said is None or isinstance(view, Rejection):
            continue
        if isinstance(said, Rejection):
            return replace(said, rule=name)
        own = _translate_ids(said, view.inventory, dict(supply.ids))
        given.append(own)
        shares.append((name, family.shares(own, view.inventory)))
    if is_said:
        return DeviceFit(allocations=tuple(given), shares=tuple(shares))
    return _place(pod, devices, judge)


def _place(pod: Pod, devices: Devices, judge: DeviceEvaluator) -> DeviceFit | Rejection:
    pod_class = judge.class_of(pod)
    answer = judge.answer(pod_class, devices.__getitem__)
    if not isinstance(answer, Rejection):
        return answer
    return impossible_allocation(answer.rule, pod, answer.text)


def _translate_ids(said: Allocation, inventory: Inventory, ids: dict[str, str]) -> Allocation:
    """Return an allocation in the ids by which the devices are known here."""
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
        said,
        containers=tuple(tuple(map(own, grants)) for grants in said.containers),
        unclaimed=tuple((known_as(device_id), place) for device_id, place in said.unclaimed),
    )
