"""Moore Threads GPUs: one share of a fixed size, or several whole devices."""

from collections.abc import Mapping, Sequence
from typing import Annotated, Final

import msgspec
from msgspec.structs import replace

from springtide.engine.devices.config import read_section
from springtide.engine.devices.family import (
    AdmissionAdditions,
    DevicePortion,
    PodResources,
)
from springtide.engine.devices.requests import (
    effective_quantity,
    with_amount,
)
from springtide.engine.devices.standard import StandardFamily
from springtide.engine.devices.standard_checks import (
    STANDARD_CHECKS,
    SameDeviceCheck,
)
from springtide.engine.devices.standard_fit import IndexedFit, granted_indexes
from springtide.engine.devices.standard_request import (
    ChipConfig,
    ChipRequest,
)
from springtide.model.device import (
    Allocation,
)
from springtide.model.pod import Container, Pod
from springtide.model.rejection import Rejection
from springtide.model.resources import lookup
from springtide.wire.hami.codec import (
    CapacityReader,
    HamiCodec,
    unix_ns,
)

_DEVICE_CORES: Final = 16
_MEMORY_UNIT_MIB: Final = 512
_INDEX: Final = "mthreads.com/gpu-index"
_NODE: Final = "mthreads.com/predicate-node"
_TIME: Final = "mthreads.com/predicate-time"


class MooreThreadsChip(ChipConfig, frozen=True, kw_only=True, cache_hash=True):
    """`card_sizes` has the memory of each model in the cluster, in units of the resource."""

    card_sizes: tuple[int, ...] = (96,)

    @property
    def share_sizes(self) -> list[int]:
        """Return the valid memory requests: whole cards, and the powers of two below them."""
        powers = (2**exponent for exponent in range(1, max(self.card_sizes).bit_length()))
        return sorted({*powers, *self.card_sizes})


class MooreThreadsSection(msgspec.Struct, frozen=True, rename="camel"):
    """The keys of the section beside the resource names."""

    memory_per_card: tuple[Annotated[int, msgspec.Meta(ge=1, le=2**20)], ...] | None = None


class MooreThreadsFit(IndexedFit):
    device_checks = (*STANDARD_CHECKS, SameDeviceCheck)


class MooreThreadsGpu(StandardFamily):
    """The memory and core resources are totals over all requested devices."""

    name = "Mthreads"
    title = "Moore Threads GPU"
    section = "mthreads"
    chips: Sequence[MooreThreadsChip] = (
        MooreThreadsChip(
            common_word=name,
            count_name="mthreads.com/vgpu",
            memory_name="mthreads.com/sgpu-memory",
            cores_name="mthreads.com/sgpu-core",
            memory_factor=_MEMORY_UNIT_MIB,
        ),
    )
    reader = CapacityReader("mthreads", slots=100, cores=_DEVICE_CORES)
    lock = None
    codec = HamiCodec("hami.io/mthreads-vgpu-devices", has_work_list=False)
    id_keys = ("mthreads.ai/use-gpuuuid", "mthreads.ai/nouse-gpuuuid")
    output_keys = (_INDEX, _NODE, _TIME)
    fit = MooreThreadsFit

    @classmethod
    def read_chips(cls, section: object) -> Sequence[ChipConfig]:
        chips = super().read_chips(section)
        sizes = read_section(section, MooreThreadsSection, name=cls.section).memory_per_card
        return [replace(chip, card_sizes=tuple({*sizes})) for chip in chips] if sizes else chips

    def claims(self, container: Container, chip: ChipConfig) -> bool:
        return effective_quantity(container, chip.count_name) is not None

    def mutate(
        self, container: Container, chip: ChipConfig, options: Mapping[str, str]
    ) -> Container | Rejection:
        count = _count(container, chip)
        if count <= 0:
            return self.reject(f"{chip.count_name} must be greater than 0")
        memory = lookup(container.limits, chip.memory_name)
        card_sizes, share_sizes = self.chips[0].card_sizes, self.chips[0].share_sizes
        if count > 1 or memory is None:
            container = with_amount(container, chip.cores_name, count * _DEVICE_CORES)
            if len(card_sizes) > 1:
                # The size of a whole card is known only once the node is.
                return container
            return with_amount(container, chip.memory_name, count * card_sizes[0])
        if memory.as_int64() in share_sizes:
            return container
        return self.reject(f"sGPU memory request value is invalid, valid values are {share_sizes}")

    def extra_additions(self, pod: Pod, claimed: Sequence[Container]) -> AdmissionAdditions:
        counts = (_count(container, self.chips[0]) for container in claimed)
        keyed = [("mthreads.com/request-gpu-num", str(count)) for count in counts if count > 1]
        return AdmissionAdditions(annotations=tuple(keyed[-1:]))

    def parse_request(
        self, container: Container, chip: ChipConfig
    ) -> ChipRequest | Rejection | None:
        total = super().parse_request(container, chip)
        if not isinstance(total, ChipRequest):
            return total
        count = total.count
        return replace(total, memory_mib=total.memory_mib // count, cores=total.cores // count)

    def to_resources(self, portion: DevicePortion) -> PodResources | Rejection:
        if portion.count > 1 and (portion.memory_mib or portion.cores):
            return self.reject("a container with several Moore Threads GPUs gets them whole")
        sizes = (size * _MEMORY_UNIT_MIB for size in (0, *self.chips[0].share_sizes))
        memory_mib = next(
            (size for size in sizes if size >= portion.memory_mib), portion.memory_mib
        )
        return super().to_resources(replace(portion, memory_mib=memory_mib))

    def extra_annotations(
        self, chip: ChipConfig, allocation: Allocation, at_s: int | None
    ) -> Mapping[str, str]:
        *_, last = filter(None, allocation.containers)
        return {
            _INDEX: granted_indexes(last),
            _NODE: allocation.node,
            **unix_ns(_TIME, at_s, allocation),
        }


def _count(container: Container, chip: ChipConfig) -> int:
    quantity = effective_quantity(container, chip.count_name)
    return 0 if quantity is None else quantity.value()
