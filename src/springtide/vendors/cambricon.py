"""Cambricon MLUs in dynamic sMLU mode, shared by memory and cores."""

from collections.abc import Mapping
from itertools import chain
from typing import Final

from springtide.engine.devices.family import (
    NodeLockSpec,
)
from springtide.engine.devices.standard import StandardFamily
from springtide.engine.devices.standard_checks import (
    CoreCheck,
    IdCheck,
    MemoryCheck,
    QuotaCheck,
    SlotCheck,
)
from springtide.engine.devices.standard_fit import IndexedFit, granted_indexes
from springtide.engine.devices.standard_request import (
    ChipConfig,
)
from springtide.model.device import (
    Allocation,
)
from springtide.wire.hami.codec import (
    CapacityReader,
    HamiCodec,
)

_ASSIGNED: Final = "CAMBRICON_DSMLU_ASSIGNED"
_PROFILE: Final = "CAMBRICON_DSMLU_PROFILE"


class CambriconFit(IndexedFit):
    device_checks = (IdCheck, SlotCheck, QuotaCheck, MemoryCheck, CoreCheck)


class CambriconMlu(StandardFamily):
    """The device plugin has its own node lock, which holds only a time."""

    name = "MLU"
    title = "Cambricon MLU"
    section = "cambricon"
    chips = (
        ChipConfig(
            common_word=name,
            count_name="cambricon.com/vmlu",
            memory_name="cambricon.com/mlu.smlu.vmemory",
            cores_name="cambricon.com/mlu.smlu.vcore",
            memory_factor=256,
        ),
    )
    default_cores = 100
    reader = CapacityReader("cambricon-mlu", slots=100)
    lock = NodeLockSpec("cambricon.com/dsmlu.lock", names_owner=False, timeout_s=120)
    codec = HamiCodec("hami.io/cambricon-mlu-devices")
    id_keys = ("cambricon.com/use-gpuuuid", "cambricon.com/nouse-gpuuuid")
    output_keys = (_ASSIGNED, _PROFILE)
    fit = CambriconFit

    def extra_annotations(
        self, chip: ChipConfig, allocation: Allocation, at_s: int | None
    ) -> Mapping[str, str]:
        first = next(chain(*allocation.containers))
        memory = first.memory_mib // chip.memory_unit_mib
        return {_ASSIGNED: "false", _PROFILE: f"{granted_indexes((first,))}_{first.cores}_{memory}"}
