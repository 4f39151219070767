"""Details for rejection messages: the request compared with the node's cards."""

from collections.abc import Mapping
from functools import partial

from springtide.engine.devices import detail
from springtide.engine.devices.detail import Describe, Devices, describe_reasons
from springtide.engine.devices.reasons import DeviceReason
from springtide.engine.devices.trial import PERCENT
from springtide.model.device import Inventory
from springtide.model.rejection import Rejection
from springtide.vendors.nvidia import geometries
from springtide.vendors.nvidia.cards import requested_memory
from springtide.vendors.nvidia.request import GpuRequest, NvidiaPodRequest


def detail_of(ask: NvidiaPodRequest, inventory: Inventory, refusal: Rejection) -> str:
    """Return the figures behind a rejection, or an empty string."""
    return describe_reasons(refusal, inventory.devices, _descriptions(ask))


def _descriptions(ask: NvidiaPodRequest) -> Mapping[str, Describe]:
    count = partial(detail.count, max(request.count for request in _requests(ask)))
    return {
        DeviceReason.NODE_INSUFFICIENT_DEVICE: count,
        DeviceReason.ALLOCATED_CARDS_INSUFFICIENT_REQUEST: count,
        DeviceReason.NUMA_NOT_FIT: count,
        DeviceReason.CARD_INSUFFICIENT_MEMORY: partial(_memory, ask),
        DeviceReason.CARD_INSUFFICIENT_CORE: partial(_cores, ask),
        DeviceReason.RESOURCE_QUOTA_NOT_FIT: partial(_totals, ask),
        DeviceReason.CARD_TYPE_MISMATCH: partial(_types, ask),
        DeviceReason.CARD_UUID_MISMATCH: partial(detail.ids, ask.use_ids, ask.avoid_ids),
        DeviceReason.CARD_TIME_SLICING_EXHAUSTED: detail.slots,
        DeviceReason.CARD_NOT_HEALTH: detail.unhealthy,
        DeviceReason.CARD_CORDONED: _cordoned,
        DeviceReason.CARD_MIG_TOPOLOGY_INFEASIBLE: partial(_geometries, ask),
    }


def _memory(ask: NvidiaPodRequest, devices: Devices) -> str:
    largest = max(devices, key=lambda device: device.memory_mib)
    request = max(_requests(ask), key=lambda request: requested_memory(request, largest))
    requested = requested_memory(request, largest)
    if request.memory_mib or requested > largest.memory_mib:
        return detail.memory(requested, devices)
    sizes = detail.sizes_of(devices)
    return f"{request.memory_pct} % of card memory requested, not enough free of {sizes} per card"


def _cores(ask: NvidiaPodRequest, devices: Devices) -> str:
    requested = max(request.cores for request in _requests(ask))
    return detail.cores(requested, max(device.cores for device in devices))


def _totals(ask: NvidiaPodRequest, devices: Devices) -> str:
    """Describe the pod's total request, resolving percentages on the largest card."""
    largest = max(devices, key=lambda device: device.memory_mib)
    memory = sum(each.count * requested_memory(each, largest) for each in _requests(ask))
    cores = sum(each.count * min(each.cores, PERCENT) for each in _requests(ask))
    return f"{memory} MiB{f' and {cores} cores' if cores else ''} requested in total"


def _types(ask: NvidiaPodRequest, devices: Devices) -> str:
    present = detail.types_of(devices)
    modes = ", ".join(sorted({device.mode for device in devices if device.mode}))
    requested = [f"type {', '.join(ask.use_types)} requested"] if ask.use_types else []
    requested += [f"type {', '.join(ask.avoid_types)} excluded"] if ask.avoid_types else []
    requested += (
        [f"mode {ask.vgpu_mode} requested, {modes or 'none'} registered"] if ask.vgpu_mode else []
    )
    return (
        f"{', '.join(requested)}; the node has {present}"
        if requested
        else f"the node has {present}"
    )


def _geometries(ask: NvidiaPodRequest, devices: Devices) -> str:
    cards = filter(geometries.uses_geometries, devices)
    is_known = all(geometries.profiles_of(ask.geometries, card.type) for card in cards)
    return "" if is_known else geometries.MISSING


def _cordoned(devices: Devices) -> str:
    return detail.format_list("cordoned", (device.id for device in devices if device.is_cordoned))


def _requests(ask: NvidiaPodRequest) -> list[GpuRequest]:
    return [request for request in ask.requests if request is not None]
