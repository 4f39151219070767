"""A pod's share of each card."""

from springtide.engine.devices.family import DevicePortion
from springtide.vendors.nvidia import Nvidia, NvidiaPodRequest
from tests.support.builders.records import card, pod

FAMILY = Nvidia()


def portion(annotations: dict[str, str] | None = None, **amounts: int) -> DevicePortion | None:
    request = FAMILY.parse_pod_request(pod(annotations=annotations, **amounts))  # type: ignore[arg-type]  # names of amounts
    assert isinstance(request, NvidiaPodRequest)
    return FAMILY.portion(request, card(memory=24_000, model="NVIDIA-A10"))


def test_memory_and_cores_are_of_each_card() -> None:
    assert portion(gpu=2, gpumem=3000, gpucores=30) == DevicePortion(
        count=2, memory_mib=3000, cores=30
    )


def test_memory_defaults_to_the_whole_card() -> None:
    assert portion(gpu=1) == DevicePortion(count=1, memory_mib=24_000)


def test_card_of_another_type_has_no_portion() -> None:
    assert portion({"nvidia.com/use-gputype": "H100"}, gpu=1) is None


def test_unhealthy_card_has_no_portion() -> None:
    request = FAMILY.parse_pod_request(pod(gpu=1))
    assert isinstance(request, NvidiaPodRequest)

    assert FAMILY.portion(request, card(is_healthy=False)) is None


def test_id_annotations_are_ignored() -> None:
    assert portion({"nvidia.com/use-gpuuuid": "GPU-9"}, gpu=1) is not None
