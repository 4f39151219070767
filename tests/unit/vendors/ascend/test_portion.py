"""A pod's share of each chip."""

from springtide.engine.devices.family import DevicePortion
from springtide.vendors.ascend import Ascend
from tests.support.builders.ascend import SOFT, chip, container, pod, pod_request

FAMILY = Ascend()


def test_whole_chips_are_taken_whole() -> None:
    wanted = pod_request(pod(container(count=2)))

    assert FAMILY.portion(wanted, chip(memory_mib=65536)) == DevicePortion(
        count=2, memory_mib=65536
    )


def test_a_part_of_a_chip_is_what_admission_made_of_it() -> None:
    wanted = pod_request(pod(container(count=1, memory=10_000)))

    assert FAMILY.portion(wanted, chip()) == DevicePortion(count=1, memory_mib=16_384)


def test_chips_of_another_kind_give_nothing() -> None:
    wanted = pod_request(pod(container(count=1)))

    assert FAMILY.portion(wanted, chip(word="Ascend310P")) is None


def test_a_broken_chip_gives_nothing() -> None:
    assert FAMILY.portion(pod_request(pod(container(count=1))), chip(is_healthy=False)) is None


def test_cores_of_the_soft_split_are_left_out() -> None:
    wanted = pod_request(pod(container(count=1, memory=8192, core=30), annotations=SOFT))

    found = FAMILY.portion(wanted, chip())

    assert found is not None
    assert found.cores == 0
