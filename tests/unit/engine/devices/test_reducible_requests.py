"""Reducing one device request of a pod."""

from msgspec.structs import replace

from springtide.base.quantity import from_int
from springtide.engine.devices.reducible_requests import (
    ReducibleKind,
    ReducibleRequest,
    declared_quantity,
    reduce_request,
)
from springtide.model.pod import Container, Pod
from tests.support.builders.records import pod

MEMORY = ReducibleRequest(
    kind=ReducibleKind.MEMORY, resource="nvidia.com/gpumem", marker="nvidia.com/gpu", requested=900
)
PART = ReducibleRequest(
    kind=ReducibleKind.MEMORY_PART,
    resource="nvidia.com/gpumem-percentage",
    marker="nvidia.com/gpu",
    requested=100,
    default=100,
    overridden_by="nvidia.com/gpumem",
    whole_only="nvidia.com/gpucores",
)


def amounts(pod: Pod, resource: str) -> list[int | None]:
    quantities = [declared_quantity(container, resource) for container in pod.spec.containers]
    return [None if quantity is None else quantity.value() for quantity in quantities]


def with_containers(*pods: Pod) -> Pod:
    """Return one pod with the containers of all of these."""
    containers = tuple(pod.spec.containers[0] for pod in pods)
    return replace(pods[0], spec=replace(pods[0].spec, containers=containers))


def test_only_containers_that_request_more_are_lowered() -> None:
    original = with_containers(pod(gpu=1, gpumem=900), pod(gpu=1, gpumem=100), pod(cpu=1))

    reduced = reduce_request(original, MEMORY, 500)

    assert amounts(reduced, "nvidia.com/gpumem") == [500, 100, None]


def test_request_and_limit_stay_equal() -> None:
    reduced = reduce_request(pod(gpu=1, gpumem=900), MEMORY, 500).spec.containers[0]

    assert dict(reduced.requests)["nvidia.com/gpumem"] == from_int(500)
    assert dict(reduced.limits)["nvidia.com/gpumem"] == from_int(500)


def test_defaulted_request_becomes_explicit_when_lowered() -> None:
    original = with_containers(pod(gpu=1), pod(gpu=1, gpumem=900))

    reduced = reduce_request(original, PART, 40)

    assert amounts(reduced, "nvidia.com/gpumem-percentage") == [40, None]


def test_whole_device_only_resource_is_removed() -> None:
    reduced = reduce_request(pod(gpu=1, gpucores=100), PART, 40)

    assert amounts(reduced, "nvidia.com/gpucores") == [None]


def test_init_containers_are_lowered_too() -> None:
    base = pod(gpu=1, gpumem=900)
    original = replace(base, spec=replace(base.spec, init_containers=base.spec.containers))

    containers: tuple[Container, ...] = reduce_request(original, MEMORY, 500).spec.init_containers

    assert [declared_quantity(container, "nvidia.com/gpumem") for container in containers] == [
        from_int(500)
    ]
