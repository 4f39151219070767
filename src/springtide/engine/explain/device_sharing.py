"""Suggests the settings of HAMi with which a pod could share a card that is in use."""

from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Final

from msgspec.structs import replace

from springtide.base.quantity import from_int
from springtide.engine.devices.reasons import DeviceReason
from springtide.engine.devices.reducible_requests import (
    ReducibleKind,
    ReducibleRequest,
    declared_quantity,
    reduce_request,
    with_quantity,
)
from springtide.engine.explain.changes import ChangeKind, SuggestedChange
from springtide.engine.explain.trial import PodTrial, swap_node
from springtide.engine.scheduler.preemption.pods_by_node import PodsByNode
from springtide.model.device import DeviceShare
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.resources import lookup

ROWS_MAX: Final = 3
"""How many nodes are tried for each setting."""
_FAMILY: Final = "NVIDIA"
"""Other vendors' plugins have other settings."""
_SPLIT_COUNT: Final = "deviceSplitCount"
_PERCENT: Final = 100


def suggest_sharing(
    pod: Pod, trial: PodTrial, residents: PodsByNode, overlay: Overlay
) -> Iterator[SuggestedChange]:
    """Yield at most one change, which a dry run has confirmed."""
    for row in islice(_rows_with(DeviceReason.CARD_TIME_SLICING_EXHAUSTED, pod, trial), ROWS_MAX):
        if change := _more_slots(pod, row, trial, overlay):
            yield change
            return
    for row in islice(_rows_with(DeviceReason.CARD_INSUFFICIENT_MEMORY, pod, trial), ROWS_MAX):
        if change := _limited_memory(pod, row, residents.on(row), trial, overlay):
            yield change
            return


def _rows_with(reason: str, pod: Pod, trial: PodTrial) -> Iterator[int]:
    for rejection, rows in trial.rejections(pod).items():
        if rejection.rule == _FAMILY and reason in rejection.device_counts:
            yield from rows


def _more_slots(pod: Pod, row: int, trial: PodTrial, overlay: Overlay) -> SuggestedChange | None:
    """Return the split count that gives each of the pod's containers a slot on every card."""
    node, inventories = overlay.ledger.nodes[row], overlay.ledger.inventories_at(row)
    inventory = inventories[_FAMILY]
    # The slots of a MIG card follow from its geometry.
    if any(device.mode == "mig" for device in inventory.devices):
        return None
    resource = _request(pod, ReducibleKind.DEVICES, trial)
    if resource is None:
        return None
    name = resource.marker
    containers = (*pod.spec.init_containers, *pod.spec.containers)
    before = max(device.slots for device in inventory.devices)
    after = before + sum(bool(declared_quantity(container, name)) for container in containers)
    devices = tuple(replace(device, slots=after) for device in inventory.devices)
    # The plugin advertises every slot to the kubelet.
    if lookup(node.allocatable, name):
        slots = from_int(after * len(devices))
        node = replace(node, allocatable=with_quantity(node.allocatable, name, slots))
    with overlay.trial():
        swap_node(overlay, row, node, {**inventories, _FAMILY: replace(inventory, devices=devices)})
        if not trial.fits_row(pod, row):
            return None
    return SuggestedChange(
        kind=ChangeKind.SHARE_DEVICES,
        text=f"raise HAMi's {_SPLIT_COUNT} from {before} to {after}: {node.name} has the memory",
        subject=_SPLIT_COUNT,
        before=str(before),
        after=str(after),
        node=node.name,
    )


def _limited_memory(
    pod: Pod, row: int, residents: Sequence[Pod], trial: PodTrial, overlay: Overlay
) -> SuggestedChange | None:
    """Return the memory limit with which a pod that has a whole card by default makes room."""
    # 1. Who asks for several cards wants them whole.
    count = _request(pod, ReducibleKind.DEVICES, trial)
    if count is None or count.requested != 1:
        return None
    # 2. Find a holder that sets no memory. Beside one that does, a whole card is a choice.
    holders = [other for other in residents if _shares(other, overlay)]
    unlimited = [other for other in holders if _whole_by_default(other, trial)]
    own = _whole_by_default(pod, trial)
    if own and len(unlimited) < len(holders):
        return None
    holder = next((other for other in unlimited if len(_shares(other, overlay)) == 1), None)
    if holder is None or not (default := _whole_by_default(holder, trial)):
        return None
    # 3. Divide its card between the two.
    (share,) = _shares(holder, overlay)
    memory = _request(pod, ReducibleKind.MEMORY, trial)
    name = default.overridden_by
    factor = trial.tables.families[_FAMILY].quota_factors().get(name, 1)
    if own:
        limit = share.memory_mib // 2 // factor
        request = replace(own, resource=own.overridden_by, overridden_by="")
        whole = replace(request, requested=share.memory_mib, default=share.memory_mib)
        changed = reduce_request(pod, whole, limit)
    elif memory:
        limit, changed = share.memory_mib // factor - memory.requested, pod
    else:
        return None
    # HAMi's webhook gives all cores to a pod that takes all memory.
    cores = 0 if share.cores == _PERCENT else share.cores
    smaller = replace(share, memory_mib=limit * factor, cores=cores)
    with overlay.trial():
        holding = overlay.release(holder.uid)
        shares = dict(holding.shares) | {_FAMILY: (smaller,)}
        overlay.hold(replace(holding, shares=tuple(shares.items())))
        if limit <= 0 or not trial.fits_row(changed, row):
            return None
    who = f"this pod and {holder.key}" if own else holder.key
    text = f"set {name} to at most {limit} in {who}: a pod without it takes a whole card"
    if cores != share.cores or (own and _declares(pod, own.whole_only)):
        text += f", as does one with {default.whole_only}: 100"
    return SuggestedChange(
        kind=ChangeKind.SHARE_DEVICES,
        text=text,
        subject=name,
        after=str(limit),
        node=trial.name(row),
    )


def _request(pod: Pod, kind: ReducibleKind, trial: PodTrial) -> ReducibleRequest | None:
    requests = trial.tables.families[_FAMILY].reducible_requests(pod)
    return next((request for request in requests if request.kind is kind), None)


def _whole_by_default(pod: Pod, trial: PodTrial) -> ReducibleRequest | None:
    """Return the percentage of memory that a pod gets because it requests none."""
    request = _request(pod, ReducibleKind.MEMORY_PART, trial)
    if request is None or request.requested != _PERCENT or _declares(pod, request.resource):
        return None
    return request


def _declares(pod: Pod, resource: str) -> bool:
    containers = (*pod.spec.init_containers, *pod.spec.containers)
    return any(declared_quantity(container, resource) for container in containers)


def _shares(pod: Pod, overlay: Overlay) -> tuple[DeviceShare, ...]:
    holding = overlay.ledger.holdings.get(pod.uid)
    return dict(holding.shares).get(_FAMILY, ()) if holding else ()
