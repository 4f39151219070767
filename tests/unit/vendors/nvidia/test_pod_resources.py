"""Conversion of a device share to NVIDIA pod resources."""

import pytest

from springtide.engine.devices.family import DevicePortion, PodResources
from springtide.model.rejection import Rejection
from springtide.vendors.nvidia import Nvidia, NvidiaConfig


def resources_of(portion: DevicePortion, config: NvidiaConfig | None = None) -> dict[str, str]:
    """Return the requests and annotations of a valid portion."""
    resources = Nvidia(config).to_resources(portion)
    assert isinstance(resources, PodResources)
    return {name: str(amount) for name, amount in resources.requests} | dict(resources.annotations)


def test_whole_cards_are_a_count_alone() -> None:
    assert resources_of(DevicePortion(count=4)) == {"nvidia.com/gpu": "4"}


def test_a_part_of_a_card_has_memory_and_cores() -> None:
    assert resources_of(DevicePortion(memory_mib=5000, cores=30)) == {
        "nvidia.com/gpu": "1",
        "nvidia.com/gpumem": "5k",
        "nvidia.com/gpucores": "30",
    }


def test_memory_is_rounded_up_to_the_unit_of_the_configuration() -> None:
    config = NvidiaConfig(memory_factor=1000)

    assert resources_of(DevicePortion(memory_mib=2500), config)["nvidia.com/gpumem"] == "3"


def test_a_type_avoids_longer_names_that_contain_it() -> None:
    portion = DevicePortion(types=("NVIDIA-A10",), other_types=("NVIDIA-A100", "NVIDIA-T4"))

    resources = resources_of(portion)

    assert resources["nvidia.com/use-gputype"] == "NVIDIA-A10"
    assert resources["nvidia.com/nouse-gputype"] == "NVIDIA-A100"


@pytest.mark.parametrize(
    ("config", "portion", "missing"),
    [
        (NvidiaConfig(memory_name=""), DevicePortion(memory_mib=1), "device memory"),
        (NvidiaConfig(cores_name=""), DevicePortion(cores=1), "device cores"),
    ],
)
def test_portion_without_a_configured_resource_is_rejected(
    config: NvidiaConfig, portion: DevicePortion, missing: str
) -> None:
    rejection = Nvidia(config).to_resources(portion)

    assert isinstance(rejection, Rejection)
    assert rejection.text == f"the device configuration of NVIDIA has no resource for {missing}"
