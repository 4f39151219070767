"""Finds what a device configuration has beyond that of HAMi 2.5 to 2.11.

Other components read the same file, so such a key is ignored with a warning. Only the resources
of an unknown vendor are refused, because nothing would allocate them.
"""

from collections.abc import Iterable, Iterator, Mapping
from typing import Final

import msgspec

from springtide.engine.devices.standard_request import ChipConfig
from springtide.engine.scheduler.framework.requests import resource_names
from springtide.model.node import Node
from springtide.model.pod import Pod
from springtide.vendors.amd import AmdChip
from springtide.vendors.ascend.config import AscendConfig
from springtide.vendors.mthreads import MooreThreadsSection
from springtide.vendors.nvidia.config import NvidiaConfig

REMEDY: Final = "Correct or remove the key, or upgrade Springtide."
_NAMES: Final = "resourceCountName resourceMemoryName resourceCoreName"
_DEFAULTS: Final = "resourceMemoryPercentageName defaultGPUNum defaultMemory defaultCores"
_KEYS: Final = {
    "nvidia": f"""{_NAMES} {_DEFAULTS} resourcePriorityName memoryFactor overwriteEnv gpuCorePolicy
        runtimeClassName knownMigGeometries migProfileAllowlist adoptExistingMIGInstances
        deviceSplitCount deviceMemoryScaling deviceCoreScaling preConfiguredDeviceMemory
        disableCoreLimit libCudaLogLevel limitDelivery enableNumaTopology reportNodeCapacity""",
    "vnpus": """configs hamiVnpuCore hamiVnpuMode enpuPolicy overwriteEnv runtimeClassName
        deviceSplitCount deviceCoreScaling""",
    "amd": f"{_NAMES} {_DEFAULTS} runtimeClassName",
    "awsneuron": _NAMES,
    "biren": _NAMES,
    "cambricon": _NAMES,
    "enflame": """resourceNameGCU resourceNameDRSGCU resourceNameGCUMemory resourceNameGCUCore
        resourceNameVGCU resourceNameVGCUPercentage resourceCountName resourcePercentageName""",
    "hcu": f"{_NAMES} memoryFactor",
    "hygon": f"{_NAMES} memoryFactor",
    "iluvatars": "",
    "kunlun": "resourceCountName resourceVCountName resourceVMemoryName",
    "metax": """resourceCountName resourceVCountName resourceVMemoryName resourceVCoreName
        sgpuTopologyAware""",
    "mthreads": f"{_NAMES} memoryPerCard",
    "vastai": _NAMES,
}
"""The keys of each section, including those that only a device plugin reads."""
_CHIP_KEYS: Final = f"""{_NAMES} chipName commonWord resourceName memoryFactor memoryAllocatable
    memoryCapacity aiCore aiCPU templates superPod overwriteEnv runtimeClassName"""
"""The keys of an entry in a list of chip models."""
_LENIENT_KEYS: Final[Mapping[str, tuple[type, str]]] = {
    "amd": (AmdChip, f"{_DEFAULTS} runtimeClassName"),
    "hcu": (ChipConfig, _KEYS["hcu"]),
    "mthreads": (MooreThreadsSection, "memoryPerCard"),
    "vnpus": (AscendConfig, "hamiVnpuMode overwriteEnv runtimeClassName"),
}
"""The keys whose invalid value is only a warning, with the record that reads them.

An earlier release accepted any value here. So list every key that Springtide starts to read.
"""


class IgnoredKey(msgspec.Struct, frozen=True, kw_only=True):
    """A key or a whole section, and the `resources` that are configured with it.

    With `is_vendor`, it is the section of an unknown vendor, whose resources are not allocated.
    """

    path: str
    resources: tuple[str, ...]
    is_invalid: bool = False
    is_vendor: bool = False

    @property
    def text(self) -> str:
        fault = "has an invalid value" if self.is_invalid else "is not known"
        effect = "and is ignored"
        if self.is_vendor:
            effect = f"so Springtide does not allocate {', '.join(self.resources)}"
        return f"The key {self.path} of the device configuration {fault}, {effect}."

    @property
    def warning(self) -> str:
        return f"{self.text} {REMEDY}"


def ignored_keys(config: Mapping[str, object] | None) -> Iterator[IgnoredKey]:
    for name, section in (config or {}).items():
        if name not in _KEYS:
            resources = _resource_names(section)
            yield IgnoredKey(path=name, resources=resources, is_vendor=bool(resources))
            continue
        path, chips = name, section
        if isinstance(section, Mapping):
            yield from _section_keys(name, section)
            path, chips = f"{name}.configs", section.get("configs")
        for index, chip in enumerate(chips if isinstance(chips, list) else ()):
            keys = chip.keys() - _CHIP_KEYS.split() if isinstance(chip, Mapping) else ()
            for key in sorted(map(str, keys)):
                yield IgnoredKey(path=f"{path}[{index}].{key}", resources=_resource_names(chip))


def ignored_keys_in_use(
    config: Mapping[str, object] | None, nodes: Iterable[Node], pods: Iterable[Pod]
) -> list[IgnoredKey]:
    """Leave out the vendors that no node or pod uses; HAMi's chart configures them all."""
    if not (keys := list(ignored_keys(config))):
        return []
    used = {name for node in nodes for name, _ in node.allocatable}
    for spec in {pod.spec for pod in pods}:
        used.update(resource_names(spec))
    return [key for key in keys if not key.resources or not used.isdisjoint(key.resources)]


def unsupported_resources(config: Mapping[str, object] | None) -> dict[str, str]:
    """Return the section of each resource of an unknown vendor."""
    vendors = (key for key in ignored_keys(config) if key.is_vendor)
    return {name: key.path for key in vendors for name in key.resources}


def without_invalid_keys(config: Mapping[str, object]) -> dict[str, object]:
    """Return the configuration without the invalid values that are only a warning."""
    usable = dict(config)
    for name, section in config.items():
        if isinstance(section, Mapping) and (invalid := _invalid_keys(name, section)):
            usable[name] = {key: value for key, value in section.items() if key not in invalid}
    return usable


def _section_keys(name: str, section: Mapping[str, object]) -> Iterator[IgnoredKey]:
    named = section
    if name == "nvidia":
        # Only NVIDIA's resources keep their default names if the section omits them.
        named = {**msgspec.to_builtins(NvidiaConfig()), **section}
    resources = _resource_names(named) + _resource_names(section.get("configs"))
    for key in sorted(map(str, section.keys() - _KEYS[name].split())):
        yield IgnoredKey(path=f"{name}.{key}", resources=resources)
    for key in _invalid_keys(name, section):
        # Helm renders a value that is not set as null.
        if section[key] is not None:
            yield IgnoredKey(path=f"{name}.{key}", resources=resources, is_invalid=True)


def _invalid_keys(name: str, section: Mapping[str, object]) -> list[str]:
    if name not in _LENIENT_KEYS:
        return []
    record, keys = _LENIENT_KEYS[name]
    invalid = []
    for key in sorted(section.keys() & keys.split()):
        try:
            msgspec.convert({key: section[key]}, record)
        except msgspec.ValidationError:
            invalid.append(key)
    return invalid


def _resource_names(section: object) -> tuple[str, ...]:
    """Return the resources that a section names, or each entry of a list of chips."""
    names = []
    for entry in section if isinstance(section, list) else [section]:
        for key, value in entry.items() if isinstance(entry, Mapping) else ():
            if isinstance(value, str) and value and str(key).startswith("resource"):
                names.append(value)
    return tuple(names)
