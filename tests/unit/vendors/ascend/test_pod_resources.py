"""Conversion of a device share to Ascend pod resources."""

import pytest

from springtide.engine.devices.family import DevicePortion, PodResources
from springtide.model.rejection import Rejection
from springtide.vendors.ascend import FAMILY


def test_whole_chips_are_a_count_alone() -> None:
    resources = FAMILY.to_resources(DevicePortion(count=2, types=("Ascend910B3",)))

    assert isinstance(resources, PodResources)
    assert [(name, str(amount)) for name, amount in resources.requests] == [
        ("huawei.com/Ascend910B3", "2")
    ]


def test_a_part_of_a_chip_has_memory() -> None:
    resources = FAMILY.to_resources(DevicePortion(memory_mib=8192, types=("Ascend910B4",)))

    assert isinstance(resources, PodResources)
    assert dict(resources.requests)["huawei.com/Ascend910B4-memory"].value() == 8192


def test_exact_chip_type_wins_over_a_prefix() -> None:
    resources = FAMILY.to_resources(DevicePortion(types=("Ascend910B4-1",)))

    assert isinstance(resources, PodResources)
    assert [name for name, _ in resources.requests] == ["huawei.com/Ascend910B4-1"]


@pytest.mark.parametrize(
    "portion",
    [
        DevicePortion(),
        DevicePortion(types=("Ascend910A", "Ascend310P")),
        DevicePortion(types=("Ascend310P",), cores=10),
        DevicePortion(types=("Other",)),
    ],
)
def test_portion_without_one_supported_chip_type_is_rejected(portion: DevicePortion) -> None:
    assert isinstance(FAMILY.to_resources(portion), Rejection)
