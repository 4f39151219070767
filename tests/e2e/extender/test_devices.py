"""Device accounting with quotas, unresponsive plugins, deleted nodes and failed pods."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

import pytest

from tests.e2e.conftest import PlaneFactory
from tests.e2e.support.allocations import cards, locks, wait_for_consistent_usage
from tests.e2e.support.commands import Object, PlaneOptions, write_scheduler_configuration
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.extender_process import extender_config
from tests.e2e.support.extender_replica import ExtenderReplica, replica, wait_for_metrics
from tests.e2e.support.gpu_cluster import (
    CARDS,
    GpuCluster,
    delete_all_pods,
    gpu_cluster,
    have_distinct_cards,
    node_of,
    phase_of,
    wait_for_rejection,
    wait_until_running,
    wait_until_unlocked,
    whole_card,
)
from tests.e2e.support.node_fleet import RunningFleet
from tests.e2e.support.objects import NODES, PODS, phases, readiness
from tests.support.fakes.kubernetes.behavior import (
    ALLOCATES,
    EXIT_CODE,
    HEALTHY,
    RUN_S,
    NodeBehavior,
    PluginBehavior,
)
from tests.support.fakes.kubernetes.live_fleet import SHARES
from tests.support.harness.polling import eventually

NODE: Final = "gpu-a"
MERGE: Final = "application/merge-patch+json"
HANDSHAKE: Final = "hami.io/node-handshake"
REMAINING_S: Final = 4
SILENT: Final = {ALLOCATES: PluginBehavior.SILENT.value}
DEVICE_COUNT: Final = CARDS * SHARES

pytestmark = pytest.mark.timeout(180)


@pytest.fixture(scope="module")
def cluster(planes: PlaneFactory) -> Iterator[GpuCluster]:
    """The cluster, without the extender."""
    with gpu_cluster(planes) as running_cluster:
        yield running_cluster


@pytest.fixture
def fleet(cluster: GpuCluster) -> Iterator[RunningFleet]:
    """The nodes, which are healthy before and after."""
    yield cluster.fleet
    cluster.fleet.set_behavior(NODE, HEALTHY)


@pytest.fixture
def plane(cluster: GpuCluster, fleet: RunningFleet) -> Iterator[ControlPlane]:
    """The control plane, without pods and locks before and after."""
    yield cluster.plane
    delete_all_pods(cluster.plane)
    annotate_node(cluster.plane, **{"hami.io/mutex.lock": None})
    wait_until_unlocked(cluster.plane)


@pytest.fixture
def extender(plane: ControlPlane, cluster: GpuCluster) -> Iterator[ExtenderReplica]:
    with replica(plane, port=cluster.port) as process:
        yield process


def annotate_node(plane: ControlPlane, **annotations: str | None) -> None:
    body = {"metadata": {"annotations": annotations}}
    plane.request("PATCH", f"{NODES}/{NODE}", body, content_type=MERGE)


def set_device_count(plane: ControlPlane, cards: int) -> None:
    amounts = {"nvidia.com/gpu": str(cards)}
    body = {"status": {"capacity": amounts, "allocatable": amounts}}
    plane.request("PATCH", f"{NODES}/{NODE}/status", body, content_type=MERGE)


def test_device_quota_keeps_a_pod_pending_until_another_is_deleted(
    plane: ControlPlane, extender: ExtenderReplica
) -> None:
    pods = "/api/v1/namespaces/limited/pods"
    plane.create("/api/v1/namespaces", {"metadata": {"name": "limited"}})
    quota = {"metadata": {"name": "cards"}, "spec": {"hard": {"limits.nvidia.com/gpumem": "3000"}}}
    plane.create("/api/v1/namespaces/limited/resourcequotas", quota)
    eventually(lambda: extender.samples("hami_resource_quota_limit"), bool)

    plane.create(pods, whole_card("within"))
    eventually(lambda: phase_of(plane, f"{pods}/within"), lambda phase: phase == "Running")
    plane.create(pods, whole_card("beyond"))
    wait_for_rejection(plane, "beyond", "ResourceQuotaNotFit", namespace="limited")
    pending = plane.request("GET", f"{pods}/beyond")
    plane.request("DELETE", f"{pods}/within", {"gracePeriodSeconds": 0})

    assert pending["spec"].get("nodeName") is None
    eventually(lambda: phase_of(plane, f"{pods}/beyond"), lambda phase: phase == "Running")
    assert set(wait_for_consistent_usage(plane, extender)) == set(cards(plane, f"{pods}/beyond"))
    plane.request("DELETE", f"{pods}/beyond", {"gracePeriodSeconds": 0})
    eventually(lambda: plane.request("GET", pods)["items"], lambda items: items == [])


def test_a_scheduler_that_sends_whole_nodes_gets_real_allocations(
    cluster: GpuCluster, plane: ControlPlane, extender: ExtenderReplica
) -> None:
    names = ("one", "two", "three", "four")
    with scheduler_using(plane, {**extender_config(cluster.port), "nodeCacheCapable": False}):
        for name in names:
            plane.create(PODS, whole_card(name))
        wait_until_running(plane, *names)
        plane.create(PODS, whole_card("beyond"))
        wait_for_rejection(plane, "beyond", "CardInsufficientCore")

    assert have_distinct_cards(plane, *names)
    assert len(wait_for_consistent_usage(plane, extender)) == len(names)


@contextmanager
def scheduler_using(plane: ControlPlane, config: Object) -> Iterator[None]:
    """Temporarily reconfigure kube-scheduler's extender."""
    before = plane.layout.file("scheduler-config.json").read_text(encoding="utf-8")
    write_scheduler_configuration(
        plane.layout, PlaneOptions(has_controllers=True, extenders=(config,))
    )
    restart_scheduler(plane)
    try:
        yield
    finally:
        plane.layout.file("scheduler-config.json").write_text(before, encoding="utf-8")
        restart_scheduler(plane)


def restart_scheduler(plane: ControlPlane) -> None:
    plane.stop("kube-scheduler")
    plane.start("kube-scheduler")


def test_a_node_that_comes_back_still_has_its_pods(
    plane: ControlPlane, fleet: RunningFleet, extender: ExtenderReplica
) -> None:
    plane.create(PODS, whole_card("kept", node=NODE))
    wait_until_running(plane, "kept")

    plane.request("DELETE", f"{NODES}/{NODE}")
    eventually(lambda: registered_cards(extender), lambda count: count == 0)
    plane.create(PODS, whole_card("late", node=NODE))
    wait_for_rejection(plane, "late", "0/1 nodes are available")
    fleet.join(NODE)

    eventually(lambda: readiness(plane), lambda by_node: by_node.get(NODE) == "True")
    wait_until_running(plane, "kept", "late")
    assert have_distinct_cards(plane, "kept", "late")
    assert len(wait_for_consistent_usage(plane, extender)) == CARDS


def registered_cards(extender: ExtenderReplica) -> int:
    """Return how many of the node's cards the extender reports."""
    samples = extender.samples("hami_gpu_memory_limit_bytes")
    return sum(labels["node"] == NODE for labels, _ in samples)


def test_node_lock_expires_when_the_plugin_is_unresponsive(
    plane: ControlPlane, fleet: RunningFleet, extender: ExtenderReplica
) -> None:
    extender.kill()
    extender.configure({"nodeLockTimeout": f"{REMAINING_S}s"})
    extender.start()
    fleet.set_behavior(NODE, NodeBehavior(allocates=PluginBehavior.SILENT))
    plane.create(PODS, whole_card("stuck", node=NODE))
    eventually(lambda: node_of(plane, "stuck"), lambda node: node == NODE)

    plane.create(PODS, whole_card("next", node=NODE))
    eventually(lambda: node_of(plane, "next"), lambda node: node == NODE)

    # Its kubelet admits one pod after the other, so both wait for the plugin now.
    assert locks(plane)[NODE].endswith(",default,next")
    assert have_distinct_cards(plane, "stuck", "next")
    assert len(wait_for_consistent_usage(plane, extender)) == CARDS


def test_pod_deleted_while_its_bind_is_queued_releases_its_devices(
    plane: ControlPlane, extender: ExtenderReplica
) -> None:
    plane.create(PODS, whole_card("stuck", node=NODE, annotations=SILENT))
    eventually(lambda: node_of(plane, "stuck"), lambda node: node == NODE)
    plane.create(PODS, whole_card("going", node=NODE))
    wait_for_metrics(extender, binds_waiting=1, reservations_held=1)

    plane.request("DELETE", f"{PODS}/going", {"gracePeriodSeconds": 0})

    wait_for_metrics(extender, binds_waiting=0, reservations_held=0)
    assert set(wait_for_consistent_usage(plane, extender)) == set(cards(plane, f"{PODS}/stuck"))


@pytest.mark.parametrize(
    "failure",
    [
        pytest.param({RUN_S: "0", EXIT_CODE: "3"}, id="run"),
        # Each failed allocation pauses the node.
        pytest.param(
            {ALLOCATES: PluginBehavior.FAILS.value}, id="allocation", marks=pytest.mark.soak
        ),
    ],
)
def test_failed_pod_releases_its_devices(
    failure: dict[str, str], plane: ControlPlane, extender: ExtenderReplica
) -> None:
    for name in ("bad", "worse"):
        pod = whole_card(name, node=NODE, annotations=failure)
        pod["spec"]["restartPolicy"] = "Never"
        plane.create(PODS, pod)
    eventually(lambda: phases(plane), lambda by_pod: by_pod == {"bad": "Failed", "worse": "Failed"})

    for name in ("one", "two"):
        plane.create(PODS, whole_card(name, node=NODE))

    eventually(lambda: list(phases(plane).values()).count("Running"), lambda count: count == CARDS)
    assert have_distinct_cards(plane, "one", "two")
    assert len(wait_for_consistent_usage(plane, extender)) == CARDS
    wait_until_unlocked(plane)


def test_devices_are_unregistered_while_the_kubelet_lists_none(
    plane: ControlPlane, fleet: RunningFleet, extender: ExtenderReplica
) -> None:
    extender.kill()
    fleet.set_behavior(NODE, NodeBehavior(is_reporting=False))
    set_device_count(plane, 0)
    annotate_node(plane, **{HANDSHAKE: None})
    extender.start()
    plane.create(PODS, whole_card("late", node=NODE))
    wait_for_rejection(plane, "late", "node unregistered")
    before = registered_cards(extender)
    set_device_count(plane, DEVICE_COUNT)

    assert before == 0
    wait_until_running(plane, "late")
    assert len(wait_for_consistent_usage(plane, extender)) == 1
