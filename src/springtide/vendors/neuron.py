"""AWS Inferentia and Trainium: single NeuronCores, or runs of neighboring devices.

A device has one slot per core. As in HAMi's annotations, its `cores` are a bit mask.
"""

from collections.abc import Mapping, Sequence
from itertools import chain
from typing import Final

import numpy as np
from msgspec.structs import replace

from springtide.engine.devices import checks
from springtide.engine.devices.cells import Codes, DeviceCells, record_check
from springtide.engine.devices.reasons import DeviceReason
from springtide.engine.devices.requests import (
    INT32_MAX,
    effective_quantity,
)
from springtide.engine.devices.standard import StandardFamily
from springtide.engine.devices.standard_checks import (
    DeviceCheck,
    IdCheck,
    SlotCheck,
    StandardTrial,
)
from springtide.engine.devices.standard_fit import StandardFit, granted_indexes
from springtide.engine.devices.standard_request import (
    ChipConfig,
    ChipRequest,
    SlotRequest,
)
from springtide.model.device import (
    Allocation,
    Device,
    DeviceGrant,
)
from springtide.model.node import Node
from springtide.model.node_labels import INSTANCE_TYPE
from springtide.model.pod import Container
from springtide.model.rejection import Rejection
from springtide.wire.hami.codec import (
    CapacityReader,
    HamiCodec,
    capacity_of,
    unix_ns,
)
from springtide.wire.hami.errors import MalformedAnnotationError

_REQUEST_CORES: Final = 2
"""The cores that a request for NeuronCores takes of each device, at most."""
_DEVICE_CORES_MAX: Final = 16
_ALIGNED_COUNTS: Final = (4, 8, 16)
_IDS: Final = "AWS_NEURON_IDS"
_ALLOCATED: Final = "NEURON_ALLOCATED"
_RESOURCE: Final = "NEURON_RESOURCE_TYPE"
_TIME: Final = "NEURON_ALLOC_TIME"
_NODE: Final = "aws.amazon.com/predicate-node"


class NeuronRequest(SlotRequest, frozen=True, kw_only=True):
    """A request for whole devices, or for NeuronCores if `is_by_core`."""

    is_by_core: bool = False

    def cores_on(self, device: Device) -> int:
        return (1 << self.core_count(device)) - 1

    def core_count(self, device: Device) -> int:
        """Return how many of this device's cores the request occupies."""
        is_partial = self.is_by_core and self.count == 1
        return self.cores if is_partial else min(device.slots, _DEVICE_CORES_MAX)


class FreeCoreCheck(DeviceCheck):
    """Enough bits of the device's core mask are clear."""

    def scalar(self, trial: StandardTrial, position: int) -> int:
        is_short = trial.cores[position].bit_count() > self._spare(trial.devices[position])
        return checks.CORES_TAKEN if is_short else 0

    def vector(self, cells: DeviceCells, codes: Codes) -> None:
        is_short = np.bitwise_count(cells.cores_used) > cells.per_device(self._spare)
        record_check(codes, is_short, checks.CORES_TAKEN)

    def _spare(self, device: Device) -> int:
        return device.slots - self.request.cores_on(device).bit_count()


class NeuronFit(StandardFit):
    device_checks = (IdCheck, SlotCheck, FreeCoreCheck)

    def is_exact(self, request: ChipRequest) -> bool:
        return request.count == 1

    def search(
        self, request: ChipRequest, trial: StandardTrial, order: list[int]
    ) -> list[int] | Rejection:
        count = request.count
        if count == 1:
            return super().search(request, trial, order)
        free = {pos for pos in self.passing(request, trial, order, {}) if not trial.slots[pos]}
        # Inferentia devices form a ring, and Trainium devices a torus of aligned blocks.
        is_ring = "inf" in trial.devices[0].attribute("instanceType").lower()
        if is_ring or count in _ALIGNED_COUNTS:
            for start in range(0, len(trial.devices), 1 if is_ring else count):
                if free.issuperset(run := range(start, start + count)):
                    return list(run)
        return checks.no_topology(self.pod.family, len(order))

    def grant(self, request: ChipRequest, trial: StandardTrial, position: int) -> DeviceGrant:
        assert isinstance(request, NeuronRequest)
        device, used = trial.devices[position], trial.cores[position]
        free = [core for core in range(_DEVICE_CORES_MAX) if not used >> core & 1]
        granted = free[: request.core_count(device)]
        ids = [device.index]
        if request.is_by_core:
            ids = [device.index * device.slots + core for core in granted[: request.cores]]
        return replace(
            super().grant(request, trial, position),
            cores=sum(1 << core for core in granted),
            profile=request.chip.cores_name if request.is_by_core else "",
            attributes=(("index", ",".join(map(str, ids))),),
        )


class AwsNeuron(StandardFamily):
    """A container requests either devices or NeuronCores."""

    name = "AWSNeuron"
    title = "AWS Neuron"
    section = "awsneuron"
    chips = (
        ChipConfig(
            common_word=name,
            count_name="aws.amazon.com/neuron",
            cores_name="aws.amazon.com/neuroncore",
        ),
    )
    has_stock_plugin = True
    reader = CapacityReader(name, slots=0, memory_mib=0)
    node_labels = (INSTANCE_TYPE,)
    lock = None
    codec = HamiCodec("hami.io/aws-neuron-devices", has_work_list=False)
    id_keys = ("aws.amazon.com/use-neuron-uuid", "aws.amazon.com/nouse-neuron-uuid")
    output_keys = (_IDS, _ALLOCATED, _RESOURCE, _TIME, _NODE)
    fit = NeuronFit
    hints: Mapping[str, str] = {
        DeviceReason.NUMA_NOT_FIT: "devices must be adjacent; on Trainium an aligned 4, 8 or 16",
        DeviceReason.CARD_INSUFFICIENT_CORE: "no device has enough free NeuronCores",
    }

    def read_devices(self, node: Node, chip: ChipConfig) -> Sequence[Device]:
        devices = super().read_devices(node, chip)
        cores = capacity_of(node, chip.cores_name) // len(devices) if devices else 0
        if not 0 <= cores <= _DEVICE_CORES_MAX:
            raise MalformedAnnotationError(
                f"{cores} cores per device; the limit is {_DEVICE_CORES_MAX}"
            )
        mask, attributes = (1 << cores) - 1, (("instanceType", node.labels.get(INSTANCE_TYPE, "")),)
        return [
            replace(device, slots=cores, cores=mask, attributes=attributes) for device in devices
        ]

    def claims(self, container: Container, chip: ChipConfig) -> bool:
        return self.parse_request(container, chip) is not None

    def mutate(
        self, container: Container, chip: ChipConfig, options: Mapping[str, str]
    ) -> Container | Rejection:
        request = self.parse_request(container, chip)
        return request if isinstance(request, Rejection) else container

    def parse_request(
        self, container: Container, chip: ChipConfig
    ) -> ChipRequest | Rejection | None:
        is_by_core = effective_quantity(container, chip.count_name) is None
        name, unit = (chip.cores_name, _REQUEST_CORES) if is_by_core else (chip.count_name, 1)
        quantity = effective_quantity(container, name)
        if quantity is None:
            return None
        amount = quantity.as_int64()
        if amount is None:
            return self.reject(f"{name} must be an integer")
        if amount <= 0:
            return self.reject(f"{name} must be greater than 0")
        if amount > INT32_MAX * unit:
            return self.reject(f"{name} must not exceed {INT32_MAX * unit}")
        if amount > 1 and amount % unit:
            return self.reject(f"{name} must be 1 or a multiple of {unit}, got {amount}")
        cores = min(amount, unit) if is_by_core else _REQUEST_CORES
        return NeuronRequest(
            chip=chip, count=-(-amount // unit), cores=cores, is_by_core=is_by_core
        )

    def extra_annotations(
        self, chip: ChipConfig, allocation: Allocation, at_s: int | None
    ) -> Mapping[str, str]:
        grants = tuple(chain(*allocation.containers))
        return {
            _IDS: granted_indexes(grants),
            _ALLOCATED: "false",
            _RESOURCE: max(grant.profile for grant in grants),
            _NODE: allocation.node,
            **unix_ns(_TIME, at_s, allocation),
        }
