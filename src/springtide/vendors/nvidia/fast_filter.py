"""The checks of `fit`, precomputed as the maximum usage at which each card still fits."""

from functools import lru_cache
from typing import Final

from springtide.engine.devices.containers import split_independent
from springtide.engine.devices.fast_filter import FastFilter, RequestCeilings, UsageCeiling
from springtide.engine.devices.order import MUTEX, has_token
from springtide.engine.devices.trial import PERCENT
from springtide.model.device import Device, Inventory
from springtide.vendors.nvidia import mig
from springtide.vendors.nvidia.cards import eligibility, requested_memory
from springtide.vendors.nvidia.request import GpuRequest, NvidiaPodRequest

_CEILINGS_MAX: Final = 65_536


def build_fast_filter(pod_request: NvidiaPodRequest) -> FastFilter | None:
    """Return the fast filter, or None if the result depends on device IDs or a quota."""
    if pod_request.reads_ids or pod_request.allowance is not None:
        return None
    requests = independent_requests(pod_request)

    def ceilings_of(inventory: Inventory) -> tuple[RequestCeilings, ...]:
        return tuple(
            RequestCeilings(count=request.count, ceilings=ceilings(pod_request, request, inventory))
            for request in requests
        )

    return FastFilter(ceilings_of)


def independent_requests(pod_request: NvidiaPodRequest) -> tuple[GpuRequest, ...]:
    """Return the distinct requests that do not depend on earlier containers."""
    independent, _ = split_independent(
        pod_request.requests, pod_request.init_count, pod_request.sidecars
    )
    return tuple(dict.fromkeys(independent))


@lru_cache(maxsize=_CEILINGS_MAX)
def ceilings(
    pod_request: NvidiaPodRequest, request: GpuRequest, inventory: Inventory
) -> tuple[UsageCeiling | None, ...]:
    """Return each card's usage ceiling for a request, or None if it can never fit."""
    eligible = eligibility(pod_request, inventory)
    is_short = request.count > len(eligible.in_order)
    if is_short and not (eligible.has_mig and pod_request.accepts_mig):
        return (None,) * len(inventory.devices)
    is_mutex = has_token(pod_request.device_policy, MUTEX)
    result: list[UsageCeiling | None] = [None] * len(inventory.devices)
    for position in eligible.in_order:
        if not eligible.codes[position]:
            device = inventory.devices[position]
            result[position] = _ceiling(request, device, is_mutex=is_mutex)
    return tuple(result)


def _ceiling(request: GpuRequest, device: Device, *, is_mutex: bool) -> UsageCeiling | None:
    cores = min(request.cores, PERCENT)
    is_exclusive = is_mutex or (cores == PERCENT and device.cores == PERCENT)
    # A request without cores fits any card that has some cores free.
    cores_below = device.cores - (cores or min(device.cores, 1))
    ceiling = UsageCeiling(
        memory_mib=device.memory_mib - requested_memory(request, device),
        cores=cores_below,
        slots=0 if is_exclusive and device.slots > 0 else device.slots - 1,
        weight=request.count if device.mode == mig.MODE else 1,
    )
    return None if min(ceiling.memory_mib, ceiling.cores, ceiling.slots) < 0 else ceiling
