"""Device accounting with quotas, unresponsive plugins, deleted nodes and failed pods."""

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import timedelta
from typing import Final

import pytest

from tests.e2e.conftest import Planes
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
from tests.e2e.support.objects import NODES, PODS, annotations, phases, readiness
from tests.support.fakes.kubernetes.behavior import (
    ALLOCATES,
    EXIT_CODE,
    HEALTHY,
    RUN_S,
    NodeBehavior,
    PluginBehavior,
)
from tests.support.fakes.kubernetes.live_fleet import SHARES, now
from tests.support.harness.polling import eventually

NODE: Final = "gpu-a"
MERGE: Final = "application/merge-patch+json"
HANDSHAKE: Final = "hami.io/node-handshake"
HANDSHAKE_S: Final = 60
LEFT_S: Final = 4
SILENT: Final = {ALLOCATES: PluginBehavior.SILENT.value}
COUNTED: Final = CARDS * SHARES

pytestmark = pytest.mark.timeout(180)


@pytest.fixture(scope="module")
def around(planes: Planes) -> Iterator[GpuCluster]:
    """All that is around our extender."""
    with gpu_cluster(planes) as found:
        yield found


@pytest.fixture
def fleet(around: GpuCluster) -> Iterator[RunningFleet]:
    """The nodes, which are well before and after."""
    yield around.fleet
    around.fleet.order(NODE, HEALTHY)


@pytest.fixture
def plane(around: GpuCluster, fleet: RunningFleet) -> Iterator[ControlPlane]:
    """The control plane, without pods and locks before and after."""
    yield around.plane
    delete_all_pods(around.plane)
    note(around.plane, **{"hami.io/mutex.lock": None})
    wait_until_unlocked(around.plane)


@pytest.fixture
def ours(plane: ControlPlane, around: GpuCluster) -> Iterator[ExtenderReplica]:
    """Our extender."""
    with replica(plane, port=around.port) as found:
        yield found


def note(plane: ControlPlane, **annotations: str | None) -> None:
    """Write annotations on the node."""
    body = {"metadata": {"annotations": annotations}}
    plane.ask("PATCH", f"{NODES}/{NODE}", body, content_type=MERGE)


def count(plane: ControlPlane, cards: int) -> None:
    """Set the node's device count."""
    amounts = {"nvidia.com/gpu": str(cards)}
    body = {"status": {"capacity": amounts, "allocatable": amounts}}
    plane.ask("PATCH", f"{NODES}/{NODE}/status", body, content_type=MERGE)


def test_a_quota_of_devices_keeps_a_pod_waiting_until_another_one_ends(
    plane: ControlPlane, ours: ExtenderReplica
) -> None:
    pods = "/api/v1/namespaces/limited/pods"
    plane.create("/api/v1/namespaces", {"metadata": {"name": "limited"}})
    quota = {"metadata": {"name": "cards"}, "spec": {"hard": {"limits.nvidia.com/gpumem": "3000"}}}
    plane.create("/api/v1/namespaces/limited/resourcequotas", quota)
    eventually(lambda: ours.figures("hami_resource_quota_limit"), bool)

    plane.create(pods, whole_card("within"))
    eventually(lambda: phase_of(plane, f"{pods}/within"), lambda found: found == "Running")
    plane.create(pods, whole_card("beyond"))
    wait_for_rejection(plane, "beyond", "ResourceQuotaNotFit", namespace="limited")
    waiting = plane.ask("GET", f"{pods}/beyond")
    plane.ask("DELETE", f"{pods}/within", {"gracePeriodSeconds": 0})

    assert waiting["spec"].get("nodeName") is None
    eventually(lambda: phase_of(plane, f"{pods}/beyond"), lambda found: found == "Running")
    assert set(wait_for_consistent_usage(plane, ours)) == set(cards(plane, f"{pods}/beyond"))
    plane.ask("DELETE", f"{pods}/beyond", {"gracePeriodSeconds": 0})
    eventually(lambda: plane.ask("GET", pods)["items"], lambda found: found == [])


def test_a_scheduler_that_sends_whole_nodes_gets_real_allocations(
    around: GpuCluster, plane: ControlPlane, ours: ExtenderReplica
) -> None:
    names = ("one", "two", "three", "four")
    with asked_with(plane, {**extender_config(around.port), "nodeCacheCapable": False}):
        for name in names:
            plane.create(PODS, whole_card(name))
        wait_until_running(plane, *names)
        plane.create(PODS, whole_card("beyond"))
        wait_for_rejection(plane, "beyond", "CardInsufficientCore")

    assert have_distinct_cards(plane, *names)
    assert len(wait_for_consistent_usage(plane, ours)) == len(names)


@contextmanager
def asked_with(plane: ControlPlane, extender: Object) -> Iterator[None]:
    """Temporarily reconfigure kube-scheduler's extender."""
    before = plane.site.file("scheduler-config.json").read_text(encoding="utf-8")
    write_scheduler_configuration(
        plane.site, PlaneOptions(has_controllers=True, extenders=(extender,))
    )
    again(plane)
    try:
        yield
    finally:
        plane.site.file("scheduler-config.json").write_text(before, encoding="utf-8")
        again(plane)


def again(plane: ControlPlane) -> None:
    """Start kube-scheduler again."""
    plane.stop("kube-scheduler")
    plane.start("kube-scheduler")


def test_a_node_that_comes_back_still_has_its_pods(
    plane: ControlPlane, fleet: RunningFleet, ours: ExtenderReplica
) -> None:
    plane.create(PODS, whole_card("kept", node=NODE))
    wait_until_running(plane, "kept")

    plane.ask("DELETE", f"{NODES}/{NODE}")
    eventually(lambda: registered(ours), lambda found: found == 0)
    plane.create(PODS, whole_card("late", node=NODE))
    wait_for_rejection(plane, "late", "0/1 nodes are available")
    fleet.join(NODE)

    eventually(lambda: readiness(plane), lambda found: found.get(NODE) == "True")
    wait_until_running(plane, "kept", "late")
    assert have_distinct_cards(plane, "kept", "late")
    assert len(wait_for_consistent_usage(plane, ours)) == CARDS


def registered(ours: ExtenderReplica) -> int:
    """Return how many cards of the node our extender knows."""
    found = ours.figures("hami_gpu_memory_limit_bytes")
    return sum(labels["node"] == NODE for labels, _ in found)


def test_the_lock_of_a_pod_whose_plugin_is_silent_runs_out(
    plane: ControlPlane, fleet: RunningFleet, ours: ExtenderReplica
) -> None:
    ours.kill()
    ours.configure({"nodeLockTimeout": f"{LEFT_S}s"})
    ours.start()
    fleet.order(NODE, NodeBehavior(allocates=PluginBehavior.SILENT))
    plane.create(PODS, whole_card("stuck", node=NODE))
    eventually(lambda: node_of(plane, "stuck"), lambda found: found == NODE)

    plane.create(PODS, whole_card("next", node=NODE))
    eventually(lambda: node_of(plane, "next"), lambda found: found == NODE)

    # Its kubelet admits one pod after the other, so both wait for the plugin now.
    assert locks(plane)[NODE].endswith(",default,next")
    assert have_distinct_cards(plane, "stuck", "next")
    assert len(wait_for_consistent_usage(plane, ours)) == CARDS


def test_a_pod_that_is_deleted_while_it_waits_for_its_bind_gives_its_devices_back(
    plane: ControlPlane, ours: ExtenderReplica
) -> None:
    plane.create(PODS, whole_card("stuck", node=NODE, annotations=SILENT))
    eventually(lambda: node_of(plane, "stuck"), lambda found: found == NODE)
    plane.create(PODS, whole_card("going", node=NODE))
    wait_for_metrics(ours, binds_waiting=1, reservations_held=1)

    plane.ask("DELETE", f"{PODS}/going", {"gracePeriodSeconds": 0})

    wait_for_metrics(ours, binds_waiting=0, reservations_held=0)
    assert set(wait_for_consistent_usage(plane, ours)) == set(cards(plane, f"{PODS}/stuck"))


@pytest.mark.parametrize(
    "badly",
    [{RUN_S: "0", EXIT_CODE: "3"}, {ALLOCATES: PluginBehavior.FAILS.value}],
    ids=["run", "allocation"],
)
def test_a_pod_that_fails_gives_its_devices_back(
    badly: dict[str, str], plane: ControlPlane, ours: ExtenderReplica
) -> None:
    for name in ("bad", "worse"):
        pod = whole_card(name, node=NODE, annotations=badly)
        pod["spec"]["restartPolicy"] = "Never"
        plane.create(PODS, pod)
    eventually(lambda: phases(plane), lambda found: found == {"bad": "Failed", "worse": "Failed"})

    for name in ("one", "two"):
        plane.create(PODS, whole_card(name, node=NODE))

    eventually(lambda: list(phases(plane).values()).count("Running"), lambda found: found == CARDS)
    assert have_distinct_cards(plane, "one", "two")
    assert len(wait_for_consistent_usage(plane, ours)) == CARDS
    wait_until_unlocked(plane)


def test_devices_are_gone_when_their_plugin_has_answered_no_handshake_in_time(
    plane: ControlPlane, fleet: RunningFleet, ours: ExtenderReplica
) -> None:
    ours.kill()
    fleet.order(NODE, NodeBehavior(is_reporting=False))
    count(plane, 0)
    note(plane, **{HANDSHAKE: None})
    ours.start()
    eventually(lambda: told(plane), lambda found: found.startswith("Requesting_"))
    before = registered(ours)

    # Backdate the handshake request.
    asked = (now() - timedelta(seconds=HANDSHAKE_S - LEFT_S)).astimezone()
    note(plane, **{HANDSHAKE: f"Requesting_{asked:%Y-%m-%d %H:%M:%S}"})
    eventually(lambda: registered(ours), lambda found: found == 0)
    plane.create(PODS, whole_card("late", node=NODE))
    wait_for_rejection(plane, "late", "node unregistered")
    count(plane, COUNTED)

    assert before == CARDS
    wait_until_running(plane, "late")
    assert len(wait_for_consistent_usage(plane, ours)) == 1


def told(plane: ControlPlane) -> str:
    """Return the node's handshake annotation."""
    return annotations(plane, f"{NODES}/{NODE}").get(HANDSHAKE, "")
