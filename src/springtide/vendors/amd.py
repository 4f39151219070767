"""AMD GPUs, shared by memory and compute units."""

from collections.abc import Iterator, Mapping, Sequence
from typing import ClassVar, Final

import msgspec
from msgspec.structs import replace

from springtide.engine.devices.config import read_section
from springtide.engine.devices.family import AdmissionAdditions
from springtide.engine.devices.reasons import DeviceReason
from springtide.engine.devices.requests import effective_quantity, read_amount, with_amount
from springtide.engine.devices.standard import StandardFamily
from springtide.engine.devices.standard_checks import (
    CordonCheck,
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
    StandardPodRequest,
)
from springtide.engine.devices.trial import PERCENT
from springtide.model.device import (
    Device,
    DeviceGrant,
)
from springtide.model.node import Node
from springtide.model.pod import Container, Pod
from springtide.model.rejection import Rejection
from springtide.wire.hami import keys, register
from springtide.wire.hami.codec import (
    AnnotationReader,
    HamiCodec,
)
from springtide.wire.hami.numbers import parse_bool

NUMA_BIND: Final = "amd.com/numa-bind"
LINK_BIND: Final = "amd.com/link-bind"
_FOREIGN_KEYS: Final = ("commonWord", "memoryFactor")
"""The fields of `ChipConfig` that HAMi does not read for AMD."""


class AmdChip(ChipConfig, frozen=True, kw_only=True, cache_hash=True):
    """The defaults apply to a container that omits a resource. 0 means one GPU, or all of it."""

    percentage_name: str = msgspec.field(name="resourceMemoryPercentageName", default="")
    default_count: int = msgspec.field(name="defaultGPUNum", default=0)
    default_memory_mib: int = msgspec.field(name="defaultMemory", default=0)
    default_cores: int = msgspec.field(name="defaultCores", default=0)
    runtime_class: str = msgspec.field(name="runtimeClassName", default="")

    @property
    def resource_names(self) -> tuple[str, ...]:
        return self.count_name, self.memory_name, self.cores_name, self.percentage_name


class AmdRequest(ChipRequest, frozen=True):
    """`cores` is a percentage of the device's compute units. `memory_mib` overrides `memory_pct`."""

    is_uniform: ClassVar[bool] = False

    memory_pct: int = 0

    def memory_on(self, device: Device) -> int:
        if self.memory_pct and not self.memory_mib:
            return max(device.memory_mib * self.memory_pct // PERCENT, 1)
        return self.memory_mib or device.memory_mib

    def cores_on(self, device: Device) -> int:
        cores = max(device.cores * self.cores // PERCENT, 1)
        # On RDNA cards, the device plugin hands out whole groups of compute units.
        text = device.attribute(register.CORE_STEP) if device.attributes else ""
        step = max(int(text), 1) if text.isdecimal() else 1
        return max(min(-(-cores // step) * step, device.cores), 1)


class AmdFit(StandardFit):
    device_checks = (CordonCheck, TypeCheck, IdCheck, SlotCheck, MemoryCheck, ScaledCoreCheck)

    def select(
        self, request: ChipRequest, trial: StandardTrial, passing: Iterator[int]
    ) -> list[int]:
        if not _binds(self.pod, request, NUMA_BIND):
            return super().select(request, trial, passing)
        by_numa: dict[int, list[int]] = {}
        for position in passing:
            picked = by_numa.setdefault(trial.devices[position].numa, [])
            picked.append(position)
            if len(picked) == request.count:
                return picked
        return max(by_numa.values(), key=len, default=[])

    def is_exact(self, request: ChipRequest) -> bool:
        return super().is_exact(request) and not _binds(self.pod, request, NUMA_BIND)

    def grant(self, request: ChipRequest, trial: StandardTrial, position: int) -> DeviceGrant:
        return replace(super().grant(request, trial, position), type=trial.devices[position].type)


class AmdGpu(StandardFamily):
    """A request without memory and cores takes the whole device."""

    name = "AMD"
    title = "AMD GPU"
    section = "amd"
    chips: Sequence[AmdChip] = (
        AmdChip(
            common_word=name,
            count_name="amd.com/gpu",
            memory_name="amd.com/gpumem",
            cores_name="amd.com/gpucores",
            percentage_name="amd.com/gpumem-percentage",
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
    pod_keys = (NUMA_BIND, LINK_BIND)
    node_keys = (keys.DEVICE_CORDON,)
    request_type = AmdRequest
    fit = AmdFit

    @classmethod
    def read_chips(cls, section: object) -> Sequence[ChipConfig]:
        values = read_section(section, dict[str, object], name=cls.section)
        # HAMi takes an empty value for an absent one.
        own = {key: value for key, value in values.items() if value and key not in _FOREIGN_KEYS}
        chip = read_section(own, AmdChip, name=cls.section)
        return (replace(chip, common_word=cls.name),) if any(chip.resource_names) else ()

    @classmethod
    def default_section(cls) -> object:
        fields = msgspec.to_builtins(cls.chips[0])
        return {key: value for key, value in fields.items() if key.startswith("resource")}

    def read_devices(self, node: Node, chip: ChipConfig) -> Sequence[Device]:
        cordoned = keys.cordoned_ids(node.annotations)
        devices = super().read_devices(node, chip)
        return [replace(device, is_cordoned=device.id in cordoned) for device in devices]

    def claims(self, container: Container, chip: ChipConfig) -> bool:
        return not self.resource_names().isdisjoint(dict(container.limits))

    def extra_additions(self, pod: Pod, claimed: Sequence[Container]) -> AdmissionAdditions:
        return AdmissionAdditions(runtime_class=self.chips[0].runtime_class)

    def mutate(
        self, container: Container, chip: ChipConfig, options: Mapping[str, str]
    ) -> Container | Rejection:
        # HAMi 2.10 admits memory without a count, and the container then runs without a device.
        if not self.is_strict and effective_quantity(container, chip.count_name) is None:
            count = max(self.chips[0].default_count, 1)
            container = with_amount(container, chip.count_name, count)
        return self._invalid_cores(container, chip) or container

    def parse_request(
        self, container: Container, chip: ChipConfig
    ) -> ChipRequest | Rejection | None:
        assert isinstance(chip, AmdChip)
        limits = replace(container, requests=())
        request = self._invalid_cores(container, chip) or super().parse_request(limits, chip)
        if not isinstance(request, AmdRequest):
            return request
        memory_pct = read_amount(limits, chip.percentage_name, family=self.name, maximum=PERCENT)
        if isinstance(memory_pct, Rejection):
            return memory_pct
        if memory_pct is None and effective_quantity(limits, chip.memory_name) is None:
            request = replace(request, memory_mib=max(chip.default_memory_mib, 0))
        if chip.default_cores > 0 and effective_quantity(limits, chip.cores_name) is None:
            request = replace(request, cores=min(chip.default_cores, PERCENT))
        return replace(request, memory_pct=memory_pct or 0)

    def parse_pod_request(self, pod: Pod) -> StandardPodRequest | Rejection | None:
        parsed = super().parse_pod_request(pod)
        if isinstance(parsed, StandardPodRequest) and any(
            _binds(parsed, request, LINK_BIND) for request in parsed.all_requests()
        ):
            return self.reject(f"{LINK_BIND} is not supported; remove it, or use {NUMA_BIND}")
        return parsed

    def explain(self, pod: StandardPodRequest, devices: tuple[Device, ...]) -> dict[str, str]:
        texts = super().explain(pod, devices)
        if any(_binds(pod, request, NUMA_BIND) for request in pod.all_requests()):
            texts[DeviceReason.ALLOCATED_CARDS_INSUFFICIENT_REQUEST] += ", on one NUMA node"
        return texts

    def _invalid_cores(self, container: Container, chip: ChipConfig) -> Rejection | None:
        limits = dict(container.limits)
        cores = limits.get(chip.cores_name) if chip.count_name in limits else None
        if cores is None or 1 <= (cores.as_int64() or 0) <= PERCENT:
            return None
        return self.reject(f"{chip.cores_name} must be an integer percentage between 1 and 100")


def _binds(pod: StandardPodRequest, request: ChipRequest, key: str) -> bool:
    """Return whether this annotation ties several GPUs of the request together."""
    return request.count > 1 and parse_bool(dict(pod.options).get(key, "")) is True
