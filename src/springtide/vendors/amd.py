"""AMD GPUs, shared by memory and compute units."""

from collections.abc import Mapping
from typing import ClassVar

from msgspec.structs import replace

from springtide.engine.devices.standard import StandardFamily
from springtide.engine.devices.standard_checks import (
    IdCheck,
    MemoryCheck,
    ScaledCoreCheck,
    SlotCheck,
    StandardTrial,
    TypeCheck,
)
from springtide.engine.devices.standard_fit import StandardFit
from springtide.engine.devices.standard_request import (
    ChipConfig,
    ChipRequest,
)
from springtide.engine.devices.trial import PERCENT
from springtide.model.device import (
    Device,
    DeviceGrant,
)
from springtide.model.pod import Container
from springtide.model.rejection import Rejection
from springtide.wire.hami import register
from springtide.wire.hami.codec import (
    AnnotationReader,
    HamiCodec,
)


class AmdRequest(ChipRequest, frozen=True):
    """`cores` is a percentage of the device's compute units."""

    is_uniform: ClassVar[bool] = False

    def cores_on(self, device: Device) -> int:
        return max(device.cores * self.cores // PERCENT, 1)


class AmdFit(StandardFit):
    device_checks = (TypeCheck, IdCheck, SlotCheck, MemoryCheck, ScaledCoreCheck)

    def grant(self, request: ChipRequest, trial: StandardTrial, position: int) -> DeviceGrant:
        return replace(super().grant(request, trial, position), type=trial.devices[position].type)


class AmdGpu(StandardFamily):
    """A request without memory and cores takes the whole device."""

    name = "AMD"
    title = "AMD GPU"
    section = "amd"
    chips = (
        ChipConfig(
            common_word=name,
            count_name="amd.com/gpu",
            memory_name="amd.com/gpumem",
            cores_name="amd.com/gpucores",
        ),
    )
    default_cores = 100
    min_cores = 1
    has_stock_plugin = True
    reader = AnnotationReader("hami.io/node-amd-register", register.decode)
    is_counted = True
    codec = HamiCodec("hami.io/amd-devices")
    id_keys = ("amd.com/use-gpu-uuid", "amd.com/nouse-gpu-uuid")
    type_keys = ("amd.com/use-gputype", "amd.com/nouse-gputype")
    request_type = AmdRequest
    fit = AmdFit

    def claims(self, container: Container, chip: ChipConfig) -> bool:
        return not self.resource_names().isdisjoint(dict(container.limits))

    def mutate(
        self, container: Container, chip: ChipConfig, options: Mapping[str, str]
    ) -> Container | Rejection:
        return self._invalid_cores(container, chip) or container

    def parse_request(
        self, container: Container, chip: ChipConfig
    ) -> ChipRequest | Rejection | None:
        limits_only = replace(container, requests=())
        return self._invalid_cores(container, chip) or super().parse_request(limits_only, chip)

    def _invalid_cores(self, container: Container, chip: ChipConfig) -> Rejection | None:
        limits = dict(container.limits)
        cores = limits.get(chip.cores_name) if chip.count_name in limits else None
        if cores is None or 1 <= (cores.as_int64() or 0) <= PERCENT:
            return None
        return self.reject(f"{chip.cores_name} must be an integer percentage between 1 and 100")
