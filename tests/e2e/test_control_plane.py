"""The test control plane starts, runs pods on fake nodes and survives restarts."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.e2e.conftest import PlaneFactory
from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.node_fleet import RunningFleet, running_fleet
from tests.e2e.support.objects import NODES, PODS, a_pod, phases, readiness
from tests.support.fakes.kubernetes.api_objects import FakeNode
from tests.support.fakes.kubernetes.behavior import EXIT_CODE, HEALTHY, RUN_S, NodeBehavior
from tests.support.harness.polling import eventually
from tools.controlplane.build import KUBERNETES

NAMES = [f"node-{number:02}" for number in range(50)]
NODE_GRACE_S = 6
THREADS = 8

pytestmark = pytest.mark.timeout(240)


@pytest.fixture(scope="module")
def plane(planes: PlaneFactory) -> ControlPlane:
    """A full control plane with a short node monitor grace period."""
    return planes(PlaneOptions(has_controllers=True, grace_s=NODE_GRACE_S))


@pytest.fixture(scope="module")
def fleet(plane: ControlPlane) -> Iterator[RunningFleet]:
    """Fifty ready nodes."""
    with running_fleet(plane, [FakeNode(name=name) for name in NAMES]) as running:
        eventually(
            lambda: readiness(plane), lambda by_node: by_node == dict.fromkeys(NAMES, "True")
        )
        yield running


@pytest.fixture
def nodes(plane: ControlPlane, fleet: RunningFleet) -> Iterator[RunningFleet]:
    """The nodes, which have no pods afterwards."""
    yield fleet
    plane.request("DELETE", PODS, {"gracePeriodSeconds": 0})
    eventually(lambda: phases(plane), lambda by_pod: not by_pod)


def create(plane: ControlPlane, *pods: dict[str, object]) -> None:
    with ThreadPoolExecutor(THREADS) as threads:
        for _ in threads.map(lambda pod: plane.create(PODS, pod), pods):
            pass


def test_all_components_start_with_the_pinned_version(plane: ControlPlane) -> None:
    version = plane.request("GET", "/version")

    assert version["gitVersion"] == f"v{KUBERNETES}"
    assert len(plane.processes.names) == 4


def test_fifty_nodes_are_ready(plane: ControlPlane, nodes: RunningFleet) -> None:
    assert readiness(plane) == dict.fromkeys(NAMES, "True")


def test_two_hundred_pods_are_bound_and_run(plane: ControlPlane, nodes: RunningFleet) -> None:
    create(plane, *(a_pod(f"p-{number:03}") for number in range(200)))

    by_pod = eventually(
        lambda: phases(plane), lambda by_pod: set(by_pod.values()) == {"Running"}, timeout_s=90
    )

    assert len(by_pod) == 200


def test_pods_terminate_as_their_annotations_specify(
    plane: ControlPlane, nodes: RunningFleet
) -> None:
    succeeding = a_pod("well", annotations={RUN_S: "0.2"}, restartPolicy="Never")
    failing = a_pod("badly", annotations={RUN_S: "0", EXIT_CODE: "3"}, restartPolicy="Never")
    create(plane, succeeding, failing, a_pod("on", restartPolicy="Never"))

    by_pod = eventually(
        lambda: phases(plane),
        lambda by_pod: sorted(by_pod.values()) == ["Failed", "Running", "Succeeded"],
    )

    assert by_pod == {"well": "Succeeded", "badly": "Failed", "on": "Running"}
    status = plane.request("GET", f"{PODS}/badly")["status"]
    assert status["containerStatuses"][0]["state"]["terminated"]["exitCode"] == 3


def test_kubelet_removes_a_deleted_pod_before_its_grace_period_ends(
    plane: ControlPlane, nodes: RunningFleet
) -> None:
    create(plane, a_pod("going"))
    eventually(lambda: phases(plane), lambda by_pod: by_pod == {"going": "Running"})

    plane.request("DELETE", f"{PODS}/going", {"gracePeriodSeconds": 30})

    assert eventually(lambda: phases(plane), lambda by_pod: not by_pod, timeout_s=15) == {}


def test_silent_node_becomes_unknown_and_recovers(plane: ControlPlane, nodes: RunningFleet) -> None:
    nodes.set_behavior("node-07", NodeBehavior(is_silent=True))

    during = eventually(lambda: readiness(plane), lambda by_node: by_node["node-07"] != "True")
    nodes.set_behavior("node-07", HEALTHY)
    after = eventually(lambda: readiness(plane), lambda by_node: by_node["node-07"] == "True")

    assert during["node-07"] == "Unknown"
    assert [name for name, is_ready in during.items() if is_ready != "True"] == ["node-07"]
    assert set(after) == set(NAMES)


def test_deleted_node_can_register_again(plane: ControlPlane, nodes: RunningFleet) -> None:
    plane.request("DELETE", f"{NODES}/node-09")
    eventually(lambda: readiness(plane), lambda by_node: "node-09" not in by_node)

    nodes.join("node-09")

    by_node = eventually(lambda: readiness(plane), lambda by_node: by_node.get("node-09") == "True")
    assert set(by_node) == set(NAMES)


def test_nodes_and_pods_outlive_a_restart_of_the_api_server(
    plane: ControlPlane, nodes: RunningFleet
) -> None:
    create(plane, a_pod("before"))
    eventually(lambda: phases(plane), lambda by_pod: by_pod == {"before": "Running"})

    plane.stop("kube-apiserver")
    plane.start("kube-apiserver")
    create(plane, a_pod("after"))

    by_pod = eventually(lambda: phases(plane), lambda by_pod: by_pod.get("after") == "Running")
    assert by_pod == {"before": "Running", "after": "Running"}
    eventually(lambda: set(readiness(plane).values()), lambda statuses: statuses == {"True"})
