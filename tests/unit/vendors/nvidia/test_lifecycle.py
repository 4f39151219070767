"""Pod usage from placement to termination, and template fit, following HAMi's tests."""

import pytest
from msgspec import structs

from springtide.model.pod import Pod
from tests.support.builders.nvidia import (
    ALLOCATED,
    DEVICE_POLICY,
    NvidiaCluster,
    card,
    cards,
    container,
    pod,
    registered_node,
)
from tests.support.harness.device_cluster import VGPU_NODE

UNREGISTERED = "node unregistered"


def pod_with_init() -> Pod:
    """Return a pod whose init container takes more of its card than the app container."""
    return pod(
        container("app", gpu=1, mem=10000, cores=5),
        init=[container("warm", gpu=1, mem=20000, cores=10)],
        annotations={
            VGPU_NODE: "n1",
            ALLOCATED: "GPU-a,NVIDIA,20000,10:;GPU-a,NVIDIA,10000,5:;",
        },
    )


@pytest.fixture
def cluster() -> NvidiaCluster:
    return NvidiaCluster(registered_node([card(memory_mib=40960)]))


def test_init_and_app_containers_share_the_card_of_the_fullest_node() -> None:
    cluster = NvidiaCluster(
        registered_node(cards("device1", "device2", memory_mib=8000), name="node1"),
        registered_node(cards("device3", "device4", memory_mib=8000), name="node2"),
    )
    cluster.run("r1", "node1", "device1,NVIDIA,2000,25:;")
    cluster.run("r2", "node2", "device4,NVIDIA,6000,75:;")
    gpu_pod = pod(
        container(gpu=1, mem=4000),
        init=[container("warm", gpu=1, mem=5000)],
        annotations={DEVICE_POLICY: "binpack"},
    )

    node, allocation = cluster.schedule(gpu_pod)

    assert node == "node2"
    assert [[grant.device_id for grant in grants] for grants in allocation.containers] == [
        ["device3"],
        ["device3"],
    ]


def test_a_pod_costs_the_larger_of_its_phases(cluster: NvidiaCluster) -> None:
    cluster.hold(pod_with_init())

    assert cluster.usage("n1") == {"GPU-a": (1, 20000, 10)}


def test_once_the_init_containers_have_ended_it_costs_what_runs(
    cluster: NvidiaCluster,
) -> None:
    cluster.hold(pod_with_init())
    started = structs.replace(pod_with_init(), is_init_done=True)

    for _ in range(2):
        cluster.ledger.release(started.uid)
        cluster.hold(started)

        assert cluster.usage("n1") == {"GPU-a": (1, 10000, 5)}


def test_every_app_container_takes_a_slot(cluster: NvidiaCluster) -> None:
    cluster.run("two", "n1", "GPU-a,NVIDIA,1000,0:;GPU-a,NVIDIA,1000,0:;")

    assert cluster.usage("n1") == {"GPU-a": (2, 2000, 0)}


def test_a_card_that_the_node_does_not_have_costs_nothing(cluster: NvidiaCluster) -> None:
    cluster.run("gone", "n1", "GPU-gone,NVIDIA,1000,10:;")

    assert cluster.usage("n1") == {"GPU-a": (0, 0, 0)}


@pytest.mark.parametrize(
    ("limits", "expected"),
    [
        pytest.param({"mem": 1024, "cores": 20}, "GPU-a,NVIDIA,1024,20:;", id="fits"),
        pytest.param({"mem": 16384}, "1/1 CardInsufficientMemory", id="too little memory"),
    ],
)
def test_evaluating_a_template_does_not_change_it(
    limits: dict[str, str | int], expected: str
) -> None:
    template = NvidiaCluster(registered_node([card(memory_mib=8192)], name="template"))
    gpu_pod = pod(container(gpu=1, **limits))

    assert template.texts(gpu_pod) == {"template": expected}
    assert template.usage("template") == {"GPU-a": (0, 0, 0)}
    assert not gpu_pod.annotations


def test_fitting_templates_are_returned_in_request_order() -> None:
    templates = NvidiaCluster(*(registered_node([card()], name=name) for name in ("c", "a", "b")))

    results = templates.texts(pod(container(gpu=1, mem=1024)))

    assert list(results.items()) == [(name, "GPU-a,NVIDIA,1024,0:;") for name in ("c", "a", "b")]
