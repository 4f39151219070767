"""A pod's share of each chip."""

from springtide.engine.devices.family import DevicePortion
from springtide.vendors.ascend import Ascend
from tests.support.builders.ascend import SOFT, chip, container, pod, pod_request

FAMILY = Ascend()


def test_whole_chips_are_taken_whole() -> None:
    request = pod_request(pod(container(count=2)))

    assert FAMILY.portion(request, chip(memory_mib=65536)) == DevicePortion(
        count=2, memory_mib=65536
    )


def test_partial_chip_is_rounded_up_to_its_template() -> None:
    request = pod_request(pod(container(count=1, memory=10_000)))

    assert FAMILY.portion(request, chip()) == DevicePortion(count=1, memory_mib=16_384)


def test_chip_of_another_type_has_no_portion() -> None:
    request = pod_request(pod(container(count=1)))

    assert FAMILY.portion(request, chip(chip_type="Ascend310P")) is None


def test_unhealthy_chip_has_no_portion() -> None:
    assert FAMILY.portion(pod_request(pod(container(count=1))), chip(is_healthy=False)) is None


def test_cores_of_the_soft_split_are_left_out() -> None:
    request = pod_request(pod(container(count=1, memory=8192, core=30), annotations=SOFT))

    portion = FAMILY.portion(request, chip())

    assert portion is not None
    assert portion.cores == 0
