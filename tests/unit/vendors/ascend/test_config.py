"""HAMi's device configuration as the family reads it."""

import pytest

from springtide.engine.devices.config import DeviceConfigError
from springtide.vendors.ascend import Ascend, config_from
from springtide.vendors.ascend.config import DEFAULT_CHIPS

CHIP = {"commonWord": "Ascend910A", "resourceName": "huawei.com/Ascend910A"}


def test_without_a_configuration_the_chart_s_chips_are_known() -> None:
    assert config_from({}).chips == DEFAULT_CHIPS
    assert "huawei.com/Ascend310P-memory" in Ascend().resource_names()


def test_a_configuration_without_chips_has_none() -> None:
    assert config_from({"nvidia": {}}).chips == ()


@pytest.mark.parametrize("section", [{"configs": [CHIP]}, [CHIP]])
def test_the_chips_are_a_list_of_their_own_or_the_whole_section(section: object) -> None:
    (chip,) = config_from({"vnpus": section}).chips

    assert (chip.common_word, chip.count_name) == ("Ascend910A", "huawei.com/Ascend910A")
    assert chip.memory_factor == 1


def test_mistyped_value_is_rejected_with_its_field() -> None:
    with pytest.raises(DeviceConfigError) as caught:
        config_from({"vnpus": {"configs": [CHIP | {"memoryFactor": "two"}]}})

    assert str(caught.value).startswith("vnpus.configs[0].memoryFactor: expected `int`")


def test_soft_split_can_be_enabled_by_default() -> None:
    assert config_from({"vnpus": {"hamiVnpuCore": True}}).has_soft_split
