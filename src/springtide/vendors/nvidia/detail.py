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


def detail_of(pod_request: NvidiaPodRequest, inventory: Inventory, rejection: Rejection) -> str:
    """Return the amounts behind a rejection, or an empty string."""
    return describe_reasons(rejection, inventory.devices, _descriptions(pod_request))


def _descriptions(pod_request: NvidiaPodRequest) -> Mapping[str, Describe]:
    count = partial(detail.count, max(request.count for request in _requests(pod_request)))
    return {
        DeviceReason.NODE_INSUFFICIENT_DEVICE: count,
        DeviceReason.ALLOCATED_CARDS_INSUFFICIENT_REQUEST: count,
        DeviceReason.NUMA_NOT_FIT: count,
        DeviceReason.CARD_INSUFFICIENT_MEMORY: partial(_memory, pod_request),
        DeviceReason.CARD_INSUFFICIENT_CORE: partial(_cores, pod_request),
        DeviceReason.RESOURCE_QUOTA_NOT_FIT: partial(_totals, pod_request),
        DeviceReason.CARD_TYPE_MISMATCH: partial(_types, pod_request),
        DeviceReason.CARD_UUID_MISMATCH: partial(
            detail.ids, pod_request.use_ids, pod_request.avoid_ids
        ),
        DeviceReason.CARD_TIME_SLICING_EXHAUSTED: detail.slots,
        DeviceReason.CARD_NOT_HEALTH: detail.unhealthy,
        DeviceReason.CARD_CORDONED: detail.cordoned,
        DeviceReason.CARD_MIG_TOPOLOGY_INFEASIBLE: partial(_geometries, pod_request),
    }


def _memory(pod_request: NvidiaPodRequest, devices: Devices) -> str:
    largest = max(devices, key=lambda device: device.memory_mib)
    request = max(_requests(pod_request), key=lambda request: requested_memory(request, largest))
    requested = requested_memory(request, largest)
    if request.memory_mib or requested > largest.memory_mib:
        return detail.memory(requested, devices)
    sizes = detail.sizes_of(devices)
    return f"{request.memory_pct} % of card memory requested, not enough free of {sizes} per card"


def _cores(pod_request: NvidiaPodRequest, devices: Devices) -> str:
    requested = max(request.cores for request in _requests(pod_request))
    return detail.cores(requested, max(device.cores for device in devices))


def _totals(pod_request: NvidiaPodRequest, devices: Devices) -> str:
    """Describe the pod's total request, resolving percentages on the largest card."""
    largest = max(devices, key=lambda device: device.memory_mib)
    memory = sum(req.count * requested_memory(req, largest) for req in _requests(pod_request))
    cores = sum(req.count * min(req.cores, PERCENT) for req in _requests(pod_request))
    return f"{memory} MiB{f' and {cores} cores' if cores else ''} requested in total"


def _types(pod_request: NvidiaPodRequest, devices: Devices) -> str:
    present = detail.types_of(devices)
    modes = ", ".join(sorted({device.mode for device in devices if device.mode}))
    requested = (
        [f"type {', '.join(pod_request.use_types)} requested"] if pod_request.use_types else []
    )
    requested += (
        [f"type {', '.join(pod_request.avoid_types)} excluded"] if pod_request.avoid_types else []
    )
    requested += (
        [f"mode {pod_request.vgpu_mode} requested, {modes or 'none'} registered"]
        if pod_request.vgpu_mode
        else []
    )
    return (
        f"{', '.join(requested)}; the node has {present}"
        if requested
        else f"the node has {present}"
    )


def _geometries(pod_request: NvidiaPodRequest, devices: Devices) -> str:
    cards = filter(geometries.uses_geometries, devices)
    is_known = all(geometries.profiles_of(pod_request.geometries, card.type) for card in cards)
    return "" if is_known else geometries.MISSING


def _requests(pod_request: NvidiaPodRequest) -> list[GpuRequest]:
    return [request for request in pod_request.requests if request is not None]
