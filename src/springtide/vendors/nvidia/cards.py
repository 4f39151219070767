"""The state of one node's cards during placement.

`eligibility` caches the checks that do not depend on usage. `CardTrial` tracks usage as containers
are placed.
"""

from collections.abc import Sequence
from functools import lru_cache, partial
from typing import Final

import msgspec

from springtide.engine.devices import checks
from springtide.engine.devices.filters import type_matches, type_ok, uuid_ok
from springtide.engine.devices.trial import AddedUsage, DeviceTrial
from springtide.model.device import Device, DeviceView, Inventory, MigPlacement
from springtide.vendors.nvidia import mig
from springtide.vendors.nvidia.config import FAMILY_NAME
from springtide.vendors.nvidia.geometries import profiles_of
from springtide.vendors.nvidia.quota import PodQuotaTracker
from springtide.vendors.nvidia.request import GpuRequest, NvidiaPodRequest

_ELIGIBILITIES_MAX: Final = 16384


class Eligibility(msgspec.Struct, frozen=True, kw_only=True):
    """The candidate positions for a request, and each card's static rejection code or 0."""

    in_order: tuple[int, ...]
    codes: tuple[int, ...]
    has_mig: bool
    has_bare_type: bool

    @property
    def candidates(self) -> frozenset[int]:
        """Return the positions of the candidates."""
        return frozenset(self.in_order)


@lru_cache(maxsize=_ELIGIBILITIES_MAX)
def eligibility(pod_request: NvidiaPodRequest, inventory: Inventory) -> Eligibility:
    """Run the checks that depend only on the registration."""
    devices = inventory.devices
    candidates = tuple(
        position
        for position, device in enumerate(devices)
        if type_matches(FAMILY_NAME, device.type)
    )
    return Eligibility(
        in_order=candidates,
        codes=tuple(static_rejection_code(pod_request, device) for device in devices),
        has_mig=any(devices[position].mode == mig.MODE for position in candidates),
        has_bare_type=any(device.type == FAMILY_NAME for device in devices),
    )


def static_rejection_code(pod_request: NvidiaPodRequest, device: Device) -> int:
    """Return the first failing check that is independent of usage, or 0."""
    if not device.is_healthy:
        return checks.UNHEALTHY
    if device.is_cordoned:
        return checks.CORDONED
    if not type_ok(device.type, use=pod_request.use_types, avoid=pod_request.avoid_types):
        return checks.OTHER_TYPE
    if not mode_ok(pod_request, device.mode):
        return checks.OTHER_TYPE
    if not uuid_ok(device.id, use=pod_request.use_ids, avoid=pod_request.avoid_ids):
        return checks.OTHER_ID
    return 0


def mode_ok(pod_request: NvidiaPodRequest, mode: str) -> bool:
    """Return whether the pod's mode annotation, if any, contains the card's mode."""
    return pod_request.vgpu_mode is None or mode in pod_request.vgpu_mode


class CardTrial(DeviceTrial):
    """Tentative card usage, including MIG placements and the pod's quota."""

    __slots__ = ("eligible", "geometries", "kind", "occupied", "quota")

    def __init__(
        self,
        view: DeviceView,
        pod_request: NvidiaPodRequest,
        *,
        kind: Inventory,
        quota: PodQuotaTracker | None = None,
        ranks: tuple[int, ...] = (),
    ) -> None:
        super().__init__(view, ranks)
        self.quota = quota
        self.kind = kind
        self.geometries = pod_request.geometries
        self.eligible = eligibility(pod_request, kind)
        self.occupied = [usage.occupied for usage in view.usages]

    def ordered_candidates(
        self,
        pod_request: NvidiaPodRequest,
        request: GpuRequest,
        *,
        among: Sequence[int] | None = None,
    ) -> list[int]:
        """Return the candidates, or those in `among`, in preference order."""
        return self.order(
            pod_request.device_policy,
            partial(_added_usage, request) if self.eligible.has_bare_type else None,
            weights=pod_request.weights,
            numa_bind=pod_request.numa_bind,
            among=(self.last_order or self.eligible.in_order) if among is None else among,
        )

    def occupy(self, position: int, placement: MigPlacement) -> None:
        """Count one MIG placement as taken."""
        self.occupied[position] = (*self.occupied[position], placement)

    def instance(
        self, position: int, queued: Sequence[int], *, memory_mib: int
    ) -> mig.MigInstance | None:
        """Return the MIG instance that a request would get after those queued, or None."""
        device = self.devices[position]
        profiles = device.mig_profiles or profiles_of(self.geometries, device.type)
        occupied = list(self.occupied[position])
        for earlier_mib in queued:
            earlier = mig.select(profiles, occupied, memory_mib=earlier_mib)
            assert earlier is not None, "a queued instance was checked when it was picked"
            occupied.append(earlier.placement)
        return mig.select(profiles, occupied, memory_mib=memory_mib)


def requested_memory(request: GpuRequest, device: Device) -> int:
    """Return the MiB that a request uses on this card."""
    if request.memory_mib:
        return request.memory_mib
    return device.memory_mib * (request.memory_pct or 0) // 100


def _added_usage(request: GpuRequest, device: Device) -> AddedUsage | None:
    # HAMi adds the request to the score only for the exact type "NVIDIA", which no plugin
    # registers. Real cards are scored by current usage.
    if device.type != FAMILY_NAME:
        return None
    return AddedUsage(1, request.cores, _scored_memory(request, device))


def _scored_memory(request: GpuRequest, device: Device) -> int:
    # In scores, unlike in fitting, a percentage wins over memory.
    if request.memory_pct is None:
        return request.memory_mib
    return device.memory_mib * request.memory_pct // 100
