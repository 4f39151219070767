"""The scheduling fields of the `nvidia` section of HAMi's device configuration."""

from collections.abc import Mapping
from typing import Final

import msgspec

from springtide.engine.devices.config import read_section
from springtide.vendors.nvidia.geometries import ModelGeometries

FAMILY_NAME: Final = "NVIDIA"
"""The family's name: HAMi's common word, and the type that requests and allocations carry."""


class NvidiaConfig(msgspec.Struct, frozen=True, kw_only=True, cache_hash=True):
    """Resource names and defaults. An empty name disables the resource.

    `default_memory_mib` 0 means the whole card. A positive `default_count` is injected if a
    container requests only memory or cores. `memory_factor` multiplies requested memory. Admission
    defaults the pod's `runtime_class`, exports a non-default `core_policy` and, with `hides_cards`,
    hides GPUs from containers that request none.
    """

    count_name: str = msgspec.field(name="resourceCountName", default="nvidia.com/gpu")
    memory_name: str = msgspec.field(name="resourceMemoryName", default="nvidia.com/gpumem")
    percentage_name: str = msgspec.field(
        name="resourceMemoryPercentageName", default="nvidia.com/gpumem-percentage"
    )
    cores_name: str = msgspec.field(name="resourceCoreName", default="nvidia.com/gpucores")
    priority_name: str = msgspec.field(name="resourcePriorityName", default="nvidia.com/priority")
    default_memory_mib: int = msgspec.field(name="defaultMemory", default=0)
    default_cores: int = msgspec.field(name="defaultCores", default=0)
    default_count: int = msgspec.field(name="defaultGPUNum", default=1)
    memory_factor: int = msgspec.field(name="memoryFactor", default=1)

    hides_cards: bool = msgspec.field(name="overwriteEnv", default=False)
    core_policy: str = msgspec.field(name="gpuCorePolicy", default="")
    runtime_class: str = msgspec.field(name="runtimeClassName", default="")
    geometries: tuple[ModelGeometries, ...] | None = msgspec.field(
        name="knownMigGeometries", default=None
    )

    @property
    def names(self) -> frozenset[str]:
        """Return the resource names in use."""
        names = (
            self.count_name,
            self.memory_name,
            self.percentage_name,
            self.cores_name,
            self.priority_name,
        )
        return frozenset(name for name in names if name)


def config_from(document: Mapping[str, object]) -> NvidiaConfig:
    """Validate and return the `nvidia` section."""
    section = document.get("nvidia")
    return read_section(
        section if isinstance(section, Mapping) else {}, NvidiaConfig, name="nvidia"
    )
