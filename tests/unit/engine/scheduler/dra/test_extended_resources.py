"""Extended resources backed by device classes."""

import pytest

from springtide.base import quantity
from springtide.engine.scheduler.dra.extended_resources import (
    classes_by_resource,
    extended_names,
    extended_requests,
    request_uses,
)
from springtide.model.pod import Container, PodSpec
from springtide.model.resource_claims import ExactRequest
from springtide.model.resource_slices import DeviceClass

GPU = "example.com/gpu"
CLASS = DeviceClass(name="gpu", extended_resource=GPU)


def container(count: int, *, is_sidecar: bool = False, resource: str = GPU) -> Container:
    requests = ((resource, quantity.from_int(count)),)
    return Container(name="any", requests=requests, is_sidecar=is_sidecar)


def counts(requests: tuple[ExactRequest, ...]) -> list[tuple[str, int]]:
    return [(exact.request.name, exact.request.count) for exact in requests]


def test_class_backs_its_explicit_and_implicit_resource_names() -> None:
    classes = classes_by_resource([CLASS, DeviceClass(name="nic")])

    assert {name: device_class.name for name, device_class in classes.items()} == {
        GPU: "gpu",
        "deviceclass.resource.kubernetes.io/gpu": "gpu",
        "deviceclass.resource.kubernetes.io/nic": "nic",
    }


@pytest.mark.parametrize(
    ("created", "name"), [(("2026-01-01", "2026-02-01"), "b"), (("", ""), "a")]
)
def test_newest_of_several_classes_backs_a_resource(created: tuple[str, str], name: str) -> None:
    first, second = (
        DeviceClass(name=class_name, extended_resource=GPU, created=timestamp)
        for class_name, timestamp in zip("ab", created, strict=True)
    )

    assert classes_by_resource([second, first])[GPU].name == name


def test_only_requested_extended_resources_count() -> None:
    implicit = "deviceclass.resource.kubernetes.io/gpu"
    spec = PodSpec(
        containers=(
            container(1),
            container(0, resource="example.com/none"),
            container(1, resource="cpu"),
        ),
        init_containers=(container(1, resource=implicit),),
    )

    assert extended_names(spec) == {GPU, implicit}


@pytest.mark.parametrize(
    ("init", "main", "expected"),
    [
        ([], [1, 2], [("container-0-request-0", 1), ("container-1-request-0", 2)]),
        ([(2, False)], [1], [("container-0-request-0", 1), ("container-1-request-0", 1)]),
        ([(1, False)], [2], [("container-1-request-0", 2)]),
        ([(1, True)], [1], [("container-0-request-0", 1), ("container-1-request-0", 1)]),
        (
            [(1, True), (3, False)],
            [1],
            [
                ("container-0-request-0", 1),
                ("container-1-request-0", 2),
                ("container-2-request-0", 1),
            ],
        ),
    ],
)
def test_containers_request_only_devices_that_they_cannot_reuse(
    init: list[tuple[int, bool]], main: list[int], expected: list[tuple[str, int]]
) -> None:
    spec = PodSpec(
        containers=tuple(container(count) for count in main),
        init_containers=tuple(container(count, is_sidecar=sidecar) for count, sidecar in init),
    )

    assert counts(extended_requests(spec, {GPU: CLASS})) == expected


def test_init_containers_borrow_from_later_containers_and_share_one_further_request() -> None:
    def named(name: str, count: int, *, is_sidecar: bool = False) -> Container:
        requests = (("cpu", quantity.from_int(1)), (GPU, quantity.from_int(count)))
        return Container(name=name, requests=requests, is_sidecar=is_sidecar)

    init = named("first", 6), named("sidecar", 1, is_sidecar=True), named("second", 6)
    spec = PodSpec(containers=(named("main", 2),), init_containers=(*init, named("small", 1)))

    uses = [
        (u.container, u.request.name, u.request.count) for u in request_uses(spec, {GPU: CLASS})
    ]

    sidecar, main = ("container-1-request-1", 1), ("container-4-request-1", 2)
    further = "container-2-request-1", 4
    assert uses == [
        ("sidecar", *sidecar),
        ("main", *main),
        ("first", *sidecar),
        ("first", *main),
        ("first", *further),
        ("second", *main),
        ("second", *further),
        ("small", *main),
    ]


def test_several_resources_of_one_container_are_several_requests() -> None:
    requests = tuple((name, quantity.from_int(1)) for name in ("example.com/a", "example.com/b"))
    spec = PodSpec(containers=(Container(name="any", requests=requests),))

    device_requests = extended_requests(spec, {"example.com/a": CLASS, "example.com/b": CLASS})

    assert counts(device_requests) == [("container-0-request-0", 1), ("container-0-request-1", 1)]
