"""Registry of device families and placement policies."""

from collections.abc import Callable, Mapping
from functools import partial
from typing import Final

import msgspec

from springtide.engine.devices.family import DeviceFamily
from springtide.engine.devices.standard import StandardFamily
from springtide.engine.placement.policy import PlacementPolicy, PolicyTable
from springtide.model.device_model import DeviceModelOption
from springtide.policies import fragmentation
from springtide.state.devices.config_keys import without_invalid_keys
from springtide.vendors import (
    amd,
    ascend,
    biren,
    cambricon,
    enflame,
    hygon,
    iluvatar,
    kunlunxin,
    metax,
    mthreads,
    neuron,
    nvidia,
    vastai,
)


class PlacementPolicies(msgspec.Struct, frozen=True, kw_only=True):
    """Default policies for pods that specify none, like HAMi's flags.

    `is_strict` also reproduces HAMi's placement quirks. `device_model` overrides the detection of
    HAMi in offline commands.
    """

    node: str = "binpack"
    device: str = "spread"
    is_strict: bool = False
    device_model: DeviceModelOption = "auto"


RECOMMENDED_POLICIES: Final = PlacementPolicies(node=fragmentation.NAME, device=fragmentation.NAME)
"""The best packing for long-running pods; the docs cover workloads with churn."""

POLICIES: Final[Mapping[str, Callable[[Mapping[str, DeviceFamily]], PlacementPolicy]]] = {
    fragmentation.NAME: fragmentation.FragmentationPolicy,
}
"""Policies in addition to the families' built-in `binpack`, `spread` and so on."""

DeviceConfig = Mapping[str, object]
"""HAMi's device configuration, decoded; empty where there is none."""

STANDARD_FAMILIES: Final[tuple[type[StandardFamily], ...]] = (
    cambricon.CambriconMlu,
    hygon.HygonDcu,
    hygon.HygonHcu,
    enflame.EnflameGcu,
    enflame.EnflameDrs,
    mthreads.MooreThreadsGpu,
    metax.MetaxGpu,
    metax.MetaxSgpu,
    kunlunxin.KunlunXpu,
    kunlunxin.KunlunVirtualXpu,
    neuron.AwsNeuron,
    amd.AmdGpu,
    vastai.VastaiVa,
    biren.BirenGpu,
    iluvatar.IluvatarGpu,
)


def _standard(
    family: type[StandardFamily], config: DeviceConfig, policies: PlacementPolicies
) -> DeviceFamily:
    return family.from_config(
        config,
        node_policy=policies.node,
        device_policy=policies.device,
        is_strict=policies.is_strict,
    )


FAMILIES: Mapping[str, Callable[[DeviceConfig, PlacementPolicies], DeviceFamily]] = {
    nvidia.FAMILY.name: lambda config, policies: nvidia.Nvidia(
        nvidia.config_from(config),
        node_policy=policies.node,
        device_policy=policies.device,
        is_strict=policies.is_strict,
    ),
    ascend.FAMILY.name: lambda config, policies: ascend.Ascend(
        ascend.config_from(config),
        node_policy=policies.node,
        device_policy=policies.device,
        is_strict=policies.is_strict,
    ),
    **{family.name: partial(_standard, family) for family in STANDARD_FAMILIES},
}


def default_device_config() -> dict[str, object]:
    """Return a device configuration that is equivalent to having none."""
    config: dict[str, object] = {"nvidia": {}}
    families: list[type[StandardFamily]] = [ascend.Ascend, *STANDARD_FAMILIES]
    for family in families:
        section, shared = family.default_section(), config.get(family.section)
        config[family.section] = (
            section | shared if isinstance(section, dict) and isinstance(shared, dict) else section
        )
    return config


def build_families(
    config: DeviceConfig | None, policies: PlacementPolicies
) -> dict[str, DeviceFamily]:
    """Return every family, set up from HAMi's device configuration or with its defaults."""
    usable = without_invalid_keys(config or {})
    return {name: make(usable, policies) for name, make in FAMILIES.items()}


def policy_table(families: Mapping[str, DeviceFamily], policies: PlacementPolicies) -> PolicyTable:
    """Return the policies that pods can select, with the scheduler's default."""
    return PolicyTable(
        {name: make(families) for name, make in POLICIES.items()}, default=policies.node
    )
