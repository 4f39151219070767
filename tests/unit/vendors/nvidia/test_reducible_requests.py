"""Reducible NVIDIA requests."""

from springtide.engine.devices.reducible_requests import ReducibleKind
from springtide.model.pod import Pod
from springtide.vendors.nvidia import Nvidia, config_from
from tests.support.builders.records import pod


def reducible(gpu_pod: Pod, **config: object) -> dict[str, int]:
    """Return the amounts by resource."""
    requests = Nvidia(config_from({"nvidia": config})).reducible_requests(gpu_pod)
    return {request.resource.removeprefix("nvidia.com/"): request.requested for request in requests}


def test_memory_cores_and_card_count_are_reducible() -> None:
    amounts = reducible(pod(gpu=2, gpumem=500, gpucores=30))

    assert amounts == {"gpumem": 500, "gpucores": 30, "gpu": 2}


def test_bare_card_count_requests_all_card_memory() -> None:
    amounts = reducible(pod(gpu=1, gpucores=100))

    assert amounts == {"gpumem-percentage": 100, "gpucores": 100, "gpu": 1}


def test_memory_percentage_is_reducible() -> None:
    amounts = reducible(pod(gpu=1, others={"nvidia.com/gpumem-percentage": 40}))

    assert amounts == {"gpumem-percentage": 40, "gpu": 1}


def test_configured_defaults_are_reducible() -> None:
    amounts = reducible(pod(gpu=1), defaultMemory=700, defaultCores=5)

    assert amounts == {"gpumem": 700, "gpucores": 5, "gpu": 1}


def test_pod_without_cards_has_no_reducible_requests() -> None:
    assert reducible(pod(cpu=1)) == {}


def test_memory_request_carries_the_memory_factor() -> None:
    family = Nvidia(config_from({"nvidia": {"memoryFactor": 2}}))

    (memory,) = (
        request
        for request in family.reducible_requests(pod(gpu=1, gpumem=5))
        if request.kind is ReducibleKind.MEMORY
    )

    assert (memory.requested, memory.factor) == (5, 2)
