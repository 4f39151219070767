"""Namespace quota accounting for NVIDIA GPUs.

Memory and cores are limited separately. A pod is charged its peak usage of each card.
"""

from collections.abc import Iterator, Mapping, Sequence

import msgspec
from msgspec import structs

from springtide.engine.devices.containers import sidecar_positions
from springtide.engine.devices.peak_usage import collapse, peak
from springtide.engine.devices.trial import PERCENT
from springtide.model.device import Allocation, DeviceGrant
from springtide.model.device_columns import DeviceColumns
from springtide.model.pod import Container, Pod
from springtide.model.resources import AmountList
from springtide.vendors.nvidia import mig
from springtide.vendors.nvidia.config import NvidiaConfig
from springtide.vendors.nvidia.request import GpuAllowance, GpuRequest, NvidiaPodRequest, request_of

_EXHAUSTED = -1
"""An allowance that rejects even a request for zero."""

Grants = Sequence[DeviceGrant]


class GpuTotals(msgspec.Struct, frozen=True, gc=False):
    """Memory and cores summed over cards."""

    memory_mib: int
    cores: int


class PodQuotaTracker:
    """Tracks a pod's quota usage as its containers are placed, init containers first."""

    __slots__ = ("_allowance", "_granted", "_init_count", "_sidecars")

    def __init__(self, pod_request: NvidiaPodRequest, allowance: GpuAllowance) -> None:
        self._allowance = allowance
        self._init_count = sum(
            req is not None for req in pod_request.requests[: pod_request.init_count]
        )
        requesting = [index for index, req in enumerate(pod_request.requests) if req is not None]
        self._sidecars = [requesting.index(index) for index in pod_request.sidecars]
        self._granted: list[Grants] = []

    def record(self, grants: Grants) -> None:
        """Record the next container's grants."""
        self._granted.append(grants)

    def allows(self, grants: Grants) -> bool:
        """Return whether the quota allows these grants for the next container."""
        sums = total_usage([*self._granted, grants], self._init_count, self._sidecars)
        return self._allowance.covers(sums.memory_mib, sums.cores)


def factors_of(config: NvidiaConfig) -> Mapping[str, int]:
    """Return the quota resources and the multiplier of each limit."""
    factors = {config.memory_name: max(config.memory_factor, 1), config.cores_name: 1}
    return {name: factor for name, factor in factors.items() if name}


def charges_of(allocation: Allocation, config: NvidiaConfig) -> AmountList:
    """Return an allocation's quota usage."""
    return _by_resource(
        total_usage(allocation.containers, allocation.init_count, allocation.sidecars), config
    )


def explicit_usage(pod: Pod, config: NvidiaConfig, *, is_strict: bool = False) -> AmountList:
    """Return the peak of the amounts that the pod's containers state explicitly."""
    init = pod.spec.init_containers
    amounts = [_explicit_amounts(container, config) for container in (*init, *pod.spec.containers)]
    sidecars = sidecar_positions(pod, amounts, is_strict=is_strict)
    memory_mib, cores = (
        peak([pair[part] for pair in amounts], len(init), sidecars) for part in (0, 1)
    )
    return _by_resource(GpuTotals(memory_mib, cores), config)


def max_usage(
    pod_request: NvidiaPodRequest, columns: DeviceColumns, *, config: NvidiaConfig
) -> AmountList:
    """Return an upper bound on a pod's quota usage on these cards."""
    largest = columns.largest_mib
    may_use_mig = pod_request.accepts_mig and columns.modes.find(mig.MODE) is not None
    memory_mib = cores = 0
    for request in _requests(pod_request):
        mib = request.memory_mib or largest * (request.memory_pct or 0) // PERCENT
        # A MIG instance may be larger than the request.
        memory_mib += request.count * (max(mib, largest) if may_use_mig else mib)
        cores += request.count * (PERCENT if may_use_mig else min(request.cores, PERCENT))
    return _by_resource(GpuTotals(memory_mib, cores), config)


def with_allowance(
    pod_request: NvidiaPodRequest, remaining: Mapping[str, int], *, config: NvidiaConfig
) -> NvidiaPodRequest:
    """Return the request, limited to the remaining quota."""
    min_mib = min(request.memory_mib for request in _requests(pod_request))
    min_cores = min(min(request.cores, PERCENT) for request in _requests(pod_request))
    allowance = GpuAllowance(
        memory_mib=_usable(remaining.get(config.memory_name), min_mib),
        cores=_usable(remaining.get(config.cores_name), min_cores),
    )
    return structs.replace(pod_request, allowance=allowance)


def total_usage(
    containers: Sequence[Grants], init_count: int, sidecars: Sequence[int] = ()
) -> GpuTotals:
    """Sum the peak usage. The first `init_count` containers are init containers."""
    charges = collapse(containers, init_count, sidecars)
    return GpuTotals(
        sum(charge.memory_mib for charge in charges), sum(charge.cores for charge in charges)
    )


def _usable(remaining: int | None, minimum: int) -> int | None:
    """Normalize all remainders that are too small for one card to `_EXHAUSTED`."""
    return _EXHAUSTED if remaining is not None and remaining < minimum else remaining


def _explicit_amounts(container: Container, config: NvidiaConfig) -> tuple[int, int]:
    request = request_of(container, config)
    if not isinstance(request, GpuRequest):
        return 0, 0
    return request.count * request.memory_mib, request.count * request.cores


def _requests(pod_request: NvidiaPodRequest) -> Iterator[GpuRequest]:
    return (request for request in pod_request.requests if request is not None)


def _by_resource(sums: GpuTotals, config: NvidiaConfig) -> AmountList:
    pairs = ((config.memory_name, sums.memory_mib), (config.cores_name, sums.cores))
    return tuple((name, amount) for name, amount in pairs if name)
