"""The per-device checks of HAMi's standard fit, each in a scalar and a vectorized form.

A family lists its checks once, in descending order of their codes, and both paths run that list.
"""

from abc import ABC, abstractmethod
from typing import Final

import numpy as np

from springtide.engine.devices import checks
from springtide.engine.devices.cells import (
    Codes,
    DeviceCells,
    RequestedMemory,
    look_up,
    lookup_table,
    record_check,
)
from springtide.engine.devices.containers import Grants
from springtide.engine.devices.filters import type_ok, uuid_ok
from springtide.engine.devices.peak_usage import collapse
from springtide.engine.devices.standard_request import ChipRequest, StandardPodRequest
from springtide.engine.devices.trial import PERCENT, DeviceTrial
from springtide.model.device import DeviceGrant, DeviceView


class StandardTrial(DeviceTrial):
    """A trial with the grants of the `earlier` containers, and the devices `accepted` so far."""

    __slots__ = ("accepted", "earlier", "uses")

    def __init__(self, view: DeviceView, ranks: tuple[int, ...] = ()) -> None:
        super().__init__(view, ranks)
        self.uses = view.usages
        self.earlier: list[Grants] = []
        self.accepted: list[int] = []


def requested_memory(request: ChipRequest, cells: DeviceCells) -> RequestedMemory:
    """Return the vectorized form of `request.memory_on`."""
    if request.is_uniform:
        return cells.requested_memory(request.memory_mib, PERCENT)
    return cells.per_device(request.memory_on)


class DeviceCheck(ABC):
    """One condition that a healthy device must meet to serve one request."""

    def __init__(self, pod: StandardPodRequest, request: ChipRequest) -> None:
        self.pod = pod
        self.request = request
        self.is_mutex = pod.is_mutex
        self.cores = request.granted_cores
        self.cores_total = pod.cores_total

    def applies(self) -> bool:
        """Return whether the check can reject any device for this request."""
        return True

    def is_exact(self) -> bool:
        """Return whether `vector` finds every rejection that `scalar` does."""
        return True

    @abstractmethod
    def scalar(self, trial: StandardTrial, position: int) -> int:
        """Return the rejection code of one device, or 0 if it passes."""

    @abstractmethod
    def vector(self, cells: DeviceCells, codes: Codes) -> None:
        """Record the rejection codes of many nodes' devices in `codes`."""


class CordonCheck(DeviceCheck):
    """An administrator has not taken the device out of use."""

    def scalar(self, trial: StandardTrial, position: int) -> int:
        return checks.CORDONED if trial.devices[position].is_cordoned else 0

    def vector(self, cells: DeviceCells, codes: Codes) -> None:
        record_check(codes, cells.columns.cordoned.take(cells.rows, axis=0), checks.CORDONED)


class TypeCheck(DeviceCheck):
    """The pod's annotations allow the device's type."""

    def applies(self) -> bool:
        return self.request.use_types is not None or self.request.avoid_types is not None

    def scalar(self, trial: StandardTrial, position: int) -> int:
        return checks.OTHER_TYPE if self._rejects(trial.devices[position].type) else 0

    def vector(self, cells: DeviceCells, codes: Codes) -> None:
        rejected = lookup_table([self._rejects(name) for name in cells.columns.types.values])
        record_check(codes, look_up(rejected, cells.model), checks.OTHER_TYPE)

    def _rejects(self, name: str) -> bool:
        return not type_ok(name, use=self.request.use_types, avoid=self.request.avoid_types)


class IdCheck(DeviceCheck):
    """The pod's annotations allow the device's ID."""

    def applies(self) -> bool:
        return self.request.reads_ids

    def scalar(self, trial: StandardTrial, position: int) -> int:
        use, avoid = self.request.use_ids, self.request.avoid_ids
        return 0 if uuid_ok(trial.devices[position].id, use=use, avoid=avoid) else checks.OTHER_ID

    def vector(self, cells: DeviceCells, codes: Codes) -> None:
        record_check(
            codes, cells.excluded_ids(self.request.use_ids, self.request.avoid_ids), checks.OTHER_ID
        )


class SlotCheck(DeviceCheck):
    """The device has a free slot, and is unused if the policy is `mutex`."""

    def scalar(self, trial: StandardTrial, position: int) -> int:
        return trial.check_slots(position, is_mutex=self.is_mutex)

    def vector(self, cells: DeviceCells, codes: Codes) -> None:
        cells.check_slots(codes, is_mutex=self.is_mutex)


class MemoryCheck(DeviceCheck):
    """The device has enough free memory."""

    def scalar(self, trial: StandardTrial, position: int) -> int:
        return trial.check_memory(position, self.request.memory_on(trial.devices[position]))

    def vector(self, cells: DeviceCells, codes: Codes) -> None:
        cells.check_memory(codes, requested_memory(self.request, cells))


class CoreCheck(DeviceCheck):
    """The device has enough free cores; a request for 100 of 100 does not share it."""

    def scalar(self, trial: StandardTrial, position: int) -> int:
        total = self.cores_total or trial.devices[position].cores
        return trial.check_cores(position, self.cores, total=total)

    def vector(self, cells: DeviceCells, codes: Codes) -> None:
        cells.check_cores(codes, self.cores, total=self.cores_total or cells.cores_total)


class ScaledCoreCheck(DeviceCheck):
    """The device has enough free cores for a request whose size depends on the device."""

    def scalar(self, trial: StandardTrial, position: int) -> int:
        device = trial.devices[position]
        cores = self.request.cores_on(device)
        if device.cores < cores:
            return checks.CORES_TOO_FEW
        return checks.CORES_TAKEN if device.cores - trial.cores[position] < cores else 0

    def vector(self, cells: DeviceCells, codes: Codes) -> None:
        spare = cells.cores_total - cells.per_device(self.request.cores_on)
        record_check(codes, spare < 0, checks.CORES_TOO_FEW)
        record_check(codes, spare < cells.cores_used, checks.CORES_TAKEN)


class UnusedCheck(DeviceCheck):
    """The device is unused, whatever the policy."""

    def scalar(self, trial: StandardTrial, position: int) -> int:
        return checks.MUTEX_TAKEN if trial.slots[position] else 0

    def vector(self, cells: DeviceCells, codes: Codes) -> None:
        record_check(codes, cells.slots_used > 0, checks.MUTEX_TAKEN)


class QuotaCheck(DeviceCheck):
    """The pod stays within its namespace's quota if it also takes this device."""

    def applies(self) -> bool:
        return bool(self.pod.quota_left)

    def is_exact(self) -> bool:
        return sum(request.count for request in self.pod.all_requests()) == 1

    def scalar(self, trial: StandardTrial, position: int) -> int:
        devices = [trial.devices[index] for index in (*trial.accepted, position)]
        memory_on = self.request.memory_on
        grants = [
            DeviceGrant(
                device_id=device.id, type="", memory_mib=memory_on(device), cores=self.cores
            )
            for device in devices
        ]
        charges = collapse([*trial.earlier, grants], self.pod.init_count, self.pod.sidecars)
        memory_left, cores_left = self._quota_left()
        is_over = sum(charge.memory_mib for charge in charges) > memory_left
        is_over |= sum(charge.cores for charge in charges) > cores_left
        return checks.QUOTA_EXCEEDED if is_over else 0

    def vector(self, cells: DeviceCells, codes: Codes) -> None:
        memory_left, cores_left = self._quota_left()
        is_over = np.asarray(requested_memory(self.request, cells)) > float(memory_left)
        record_check(codes, is_over | (self.cores > cores_left), checks.QUOTA_EXCEEDED)

    def _quota_left(self) -> tuple[float, float]:
        remaining, chip = dict(self.pod.quota_left), self.request.chip
        return remaining.get(chip.memory_name, np.inf), remaining.get(chip.cores_name, np.inf)


class ScalarCheck(DeviceCheck):
    """A check without a vectorized form. Vectorized results are then only an upper bound."""

    def is_exact(self) -> bool:
        return False

    def vector(self, cells: DeviceCells, codes: Codes) -> None:
        """Reject nothing."""


class SameDeviceCheck(ScalarCheck):
    """All app containers of the pod use one device, and so do all init containers."""

    def applies(self) -> bool:
        return len(self.pod.all_requests()) > 1

    def scalar(self, trial: StandardTrial, position: int) -> int:
        init_count = self.pod.init_count
        peers = trial.earlier if len(trial.earlier) < init_count else trial.earlier[init_count:]
        used = {grant.device_id for grants in peers for grant in grants}
        return checks.OTHER_DEVICE if used - {trial.devices[position].id} else 0


STANDARD_CHECKS: Final = (TypeCheck, IdCheck, SlotCheck, MemoryCheck, CoreCheck)
