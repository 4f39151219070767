"""Effective pod requests: init containers, pod-level resources and resizes."""

import pytest

from springtide.engine.scheduler.framework.requests import (
    held_requests,
    is_counted,
    pod_host_ports,
    pod_requests,
)
from springtide.model.pod import Container, ContainerResize, HostPort, Pod, PodResize, PodSpec
from tests.support.harness.filter_plugins import container, pod, resource_list


def cpu(amount: str, *, is_sidecar: bool = False) -> Container:
    return container({"cpu": amount}, is_sidecar=is_sidecar)


def spec(
    *containers: str, init: tuple[str, ...] = (), pod_level: str = "", overhead: str = ""
) -> PodSpec:
    """Return a spec by its cpu; an init container that starts with `S` is a sidecar."""
    return PodSpec(
        containers=tuple(map(cpu, containers)),
        init_containers=tuple(
            cpu(text.removeprefix("S"), is_sidecar=text.startswith("S")) for text in init
        ),
        requests=resource_list({"cpu": pod_level} if pod_level else {}),
        overhead=resource_list({"cpu": overhead} if overhead else {}),
    )


@pytest.mark.parametrize(
    ("pod_spec", "milli"),
    [
        pytest.param(spec("1"), 1000, id="one container"),
        pytest.param(spec("1", init=("2",)), 2000, id="larger init container"),
        pytest.param(spec("1", init=("S0.5", "2")), 2500, id="sidecar before an init container"),
        pytest.param(spec("1", init=("2", "S0.5")), 2000, id="sidecar after an init container"),
        pytest.param(
            spec("1", "2", init=("S0.5", "S0.5")), 4000, id="containers and sidecars add up"
        ),
        pytest.param(
            spec("1", init=("S1", "1", "S2", "3")),
            6000,
            id="alternating sidecars and init containers",
        ),
        pytest.param(spec("1", pod_level="3"), 3000, id="pod level above the containers"),
        pytest.param(spec("4", pod_level="3"), 3000, id="pod level below the containers"),
        pytest.param(spec("1", pod_level="3", overhead="250m"), 3250, id="pod level with overhead"),
        pytest.param(PodSpec(containers=(Container(name="any"),)), None, id="no requests"),
    ],
)
def test_pod_requests_its_peak_usage(pod_spec: PodSpec, milli: int | None) -> None:
    assert pod_requests(pod_spec).get("cpu") == milli


def test_sums_are_rounded_once() -> None:
    pod_spec = PodSpec(containers=(cpu("100u"), cpu("200u"), container({"memory": "1m"})))

    assert pod_requests(pod_spec) == {"cpu": 1, "memory": 1}


def test_pod_level_requests_cover_only_cpu_memory_and_huge_pages() -> None:
    pod_level = resource_list(
        {"cpu": 2, "hugepages-2Mi": "2Mi", "ephemeral-storage": 9, "vendor.io/x": 9}
    )

    pod_spec = PodSpec(containers=(container({"vendor.io/x": 1}),), requests=pod_level)

    assert pod_requests(pod_spec) == {"cpu": 2000, "hugepages-2Mi": 2 << 20, "vendor.io/x": 1}


def test_names_that_the_scheduler_does_not_count_are_left_out() -> None:
    assert is_counted("cpu")
    assert is_counted("kubernetes.io/odd")
    assert not is_counted("plain")
    assert not is_counted("pods")
    assert pod_requests(PodSpec(containers=(container({"plain": 1, "pods": 7}),))) == {}


def resized(
    desired: str, *, allocated: str | None, actuated: str | None, is_infeasible: bool = False
) -> Pod:
    """Return a pod with one container whose resize is under way."""
    report = ContainerResize(
        name="any",
        allocated=None if allocated is None else resource_list({"cpu": allocated}),
        actuated=None if actuated is None else resource_list({"cpu": actuated}),
    )
    resize = PodResize(containers=(report,), is_infeasible=is_infeasible)
    return with_resize(spec(desired), resize)


def with_resize(running: PodSpec, resize: PodResize) -> Pod:
    return Pod(namespace="default", name="any", uid="any", spec=running, resize=resize)


@pytest.mark.parametrize(
    ("running", "milli"),
    [
        pytest.param(resized("2", allocated="1", actuated="1"), 2000, id="growing"),
        pytest.param(
            resized("2", allocated="1", actuated="1", is_infeasible=True),
            1000,
            id="infeasible growth",
        ),
        pytest.param(resized("1", allocated="1", actuated="3"), 3000, id="shrinking"),
        pytest.param(resized("1", allocated="2", actuated=None), 2000, id="nothing actuated"),
        pytest.param(resized("1", allocated=None, actuated=None), 1000, id="no report"),
    ],
)
def test_resized_pod_holds_the_maximum_of_desired_allocated_and_actuated(
    running: Pod, milli: int
) -> None:
    assert held_requests(running) == {"cpu": milli}


def test_containers_without_a_report_hold_nothing_while_the_resize_is_infeasible() -> None:
    running = with_resize(spec("2"), PodResize(is_infeasible=True))

    assert held_requests(running) == {}


def test_reports_on_the_whole_pod_replace_those_on_its_containers() -> None:
    report = ContainerResize(
        name="any", allocated=resource_list({"cpu": 9}), actuated=resource_list({"cpu": 9})
    )
    pod_resize = PodResize(
        containers=(report,),
        allocated=resource_list({"cpu": 3}),
        actuated=resource_list({"cpu": 2, "memory": 5}),
    )

    assert held_requests(with_resize(spec("1"), pod_resize)) == {"cpu": 3000, "memory": 5}


@pytest.mark.parametrize(
    ("resize", "milli"),
    [
        pytest.param(
            PodResize(allocated=resource_list({"cpu": 5})), 2000, id="allocated alone is not read"
        ),
        pytest.param(PodResize(actuated=resource_list({"cpu": 4})), 4000, id="actuated alone"),
        pytest.param(
            PodResize(allocated=resource_list({"cpu": 5}), actuated=resource_list({"cpu": 4})),
            5000,
            id="both",
        ),
        pytest.param(
            PodResize(
                allocated=resource_list({"cpu": 1}),
                actuated=resource_list({"cpu": 1}),
                is_infeasible=True,
            ),
            1000,
            id="infeasible",
        ),
    ],
)
def test_a_pod_level_request_follows_the_reports_on_the_whole_pod(
    resize: PodResize, milli: int
) -> None:
    running = with_resize(spec("1", pod_level="2", overhead="0"), resize)

    assert held_requests(running) == {"cpu": milli}


def test_overhead_is_added_to_held_requests() -> None:
    running = with_resize(spec("1", overhead="250m"), PodResize(actuated=resource_list({})))

    assert held_requests(running) == {"cpu": 1250}


def test_pod_that_was_never_resized_holds_its_requests() -> None:
    running = pod(spec("1", init=("S1", "1")))

    assert held_requests(running) is pod_requests(running.spec)


def test_host_ports_are_those_of_containers_that_keep_running() -> None:
    ports = (HostPort(port=80, host_ip="", protocol=""), HostPort(port=0))
    pod_spec = PodSpec(
        containers=(Container(name="main", host_ports=ports),),
        init_containers=(
            Container(name="plain", host_ports=(HostPort(port=1),)),
            Container(name="side", host_ports=(HostPort(port=2, protocol="UDP"),), is_sidecar=True),
        ),
    )

    assert pod_host_ports(pod_spec) == (HostPort(port=80), HostPort(port=2, protocol="UDP"))
