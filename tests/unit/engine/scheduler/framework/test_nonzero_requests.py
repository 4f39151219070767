"""Default requests for containers without CPU or memory requests."""

import pytest

from springtide.engine.scheduler.framework.nonzero_requests import nonzero_requests, nonzero_surplus
from springtide.model.pod import Container, ContainerResize, PodResize, PodSpec
from tests.support.harness.filter_plugins import container, resource_list

CPU, MEMORY = 100, 200 * 2**20
FULL = container({"cpu": "1", "memory": "1Gi"})
EMPTY = container({})


@pytest.mark.parametrize(
    ("spec", "expected"),
    [
        pytest.param(PodSpec(containers=(FULL,)), None, id="everything is stated"),
        pytest.param(PodSpec(containers=(EMPTY, EMPTY)), (2 * CPU, 2 * MEMORY), id="no requests"),
        pytest.param(
            PodSpec(containers=(FULL, container({"cpu": "0"}))), (0, MEMORY), id="zero is stated"
        ),
        pytest.param(
            PodSpec(containers=(FULL,), init_containers=(EMPTY,)), None, id="less than the peak"
        ),
        pytest.param(
            PodSpec(containers=(EMPTY,), overhead=resource_list({"cpu": "10m"})),
            (CPU, MEMORY),
            id="overhead comes on top",
        ),
        pytest.param(
            PodSpec(containers=(EMPTY,), requests=resource_list({"cpu": "1"})),
            (0, MEMORY),
            id="stated for the pod as a whole",
        ),
        pytest.param(
            PodSpec(containers=(EMPTY, FULL), requests=resource_list({"cpu": "1"})),
            None,
            id="stated for the pod and by one container",
        ),
    ],
)
def test_containers_without_requests_get_defaults(
    spec: PodSpec, expected: tuple[int, int] | None
) -> None:
    assert nonzero_surplus(spec) == expected


def test_resized_pod_gets_defaults_based_on_kubelet_status() -> None:
    spec = PodSpec(containers=(Container(name="any", requests=resource_list({"cpu": "1"})),))
    report = ContainerResize(name="any", allocated=resource_list({"memory": "1Gi"}))

    # By its spec the container would default to 200 MiB; its allocation has 1 GiB, but no cpu.
    assert nonzero_surplus(spec, PodResize(containers=(report,))) is None


def test_infeasible_resize_leaves_a_container_with_defaults() -> None:
    spec = PodSpec(containers=(FULL,))

    assert nonzero_surplus(spec, PodResize(is_infeasible=True)) == (CPU, MEMORY)


def test_incoming_pod_ignores_pod_level_requests() -> None:
    spec = PodSpec(
        containers=(EMPTY,),
        requests=resource_list({"cpu": "4"}),
        overhead=resource_list({"cpu": "10m", "memory": "1"}),
    )

    assert nonzero_requests(spec) == {"cpu": CPU + 10, "memory": MEMORY + 1}
