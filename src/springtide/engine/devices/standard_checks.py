"""The per-device checks of HAMi's standard fit, each in a scalar and a vectorized form.

A family lists its checks once, in descending order of their codes, and both paths run that list.
"""

from abc import ABC, abstractmethod
from typing import Final

from springtide.engine.devices import checks
from springtide.engine.devices.cells import Codes, DeviceCells, look_up, lookup_table, record_check
from springtide.engine.devices.filters import type_ok, uuid_ok
from springtide.engine.devices.standard_request import ChipRequest, StandardPodRequest
from springtide.engine.devices.trial import PERCENT, DeviceTrial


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

    @abstractmethod
    def scalar(self, trial: DeviceTrial, position: int) -> int:
        """Return the rejection code of one device, or 0 if it passes."""

    @abstractmethod
    def vector(self, cells: DeviceCells, codes: Codes) -> None:
        """Record the rejection codes of many nodes' devices in `codes`."""


class TypeCheck(DeviceCheck):
    """The pod's annotations allow the device's type."""

    def applies(self) -> bool:
        return self.request.use_types is not None or self.request.avoid_types is not None

    def scalar(self, trial: DeviceTrial, position: int) -> int:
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

    def scalar(self, trial: DeviceTrial, position: int) -> int:
        use, avoid = self.request.use_ids, self.request.avoid_ids
        return 0 if uuid_ok(trial.devices[position].id, use=use, avoid=avoid) else checks.OTHER_ID

    def vector(self, cells: DeviceCells, codes: Codes) -> None:
        record_check(
            codes, cells.other_ids(self.request.use_ids, self.request.avoid_ids), checks.OTHER_ID
        )


class SlotCheck(DeviceCheck):
    """The device has a free slot, and is unused if the policy is `mutex`."""

    def scalar(self, trial: DeviceTrial, position: int) -> int:
        return trial.check_slots(position, is_mutex=self.is_mutex)

    def vector(self, cells: DeviceCells, codes: Codes) -> None:
        cells.check_slots(codes, is_mutex=self.is_mutex)


class MemoryCheck(DeviceCheck):
    """The device has enough free memory."""

    def scalar(self, trial: DeviceTrial, position: int) -> int:
        return trial.check_memory(position, self.request.memory_on(trial.devices[position]))

    def vector(self, cells: DeviceCells, codes: Codes) -> None:
        cells.check_memory(codes, cells.memory_asked(self.request.memory_mib, PERCENT))


class CoreCheck(DeviceCheck):
    """The device has enough free cores; a request for 100 of 100 does not share it."""

    def scalar(self, trial: DeviceTrial, position: int) -> int:
        total = self.cores_total or trial.devices[position].cores
        return trial.check_cores(position, self.cores, total=total)

    def vector(self, cells: DeviceCells, codes: Codes) -> None:
        cells.check_cores(codes, self.cores, total=self.cores_total or cells.cores_total)


STANDARD_CHECKS: Final = (TypeCheck, IdCheck, SlotCheck, MemoryCheck, CoreCheck)
