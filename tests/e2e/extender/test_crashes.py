"""Extender crashes at each bind step, and API server restarts, lose and leak nothing."""

import signal
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

import pytest
from msgspec.structs import replace

from tests.e2e.conftest import Planes
from tests.e2e.support.allocations import cards, locks, wait_for_consistent_usage
from tests.e2e.support.commands import Object
from tests.e2e.support.controlplane import ControlPlane
from tests.e2e.support.extender_process import shared_gpu_pod
from tests.e2e.support.extender_replica import ExtenderReplica, replica, wait_for_metrics
from tests.e2e.support.gpu_cluster import (
    CARDS,
    NODES,
    GpuCluster,
    delete_all_pods,
    gpu_cluster,
    have_distinct_cards,
    wait_until_running,
    wait_until_unlocked,
    whole_card,
)
from tests.e2e.support.intercepting_proxy import (
    InterceptingProxy,
    RequestMatcher,
    intercepting_proxy,
)
from tests.e2e.support.objects import PODS, phases
from tests.support.fakes.kubernetes.device_plugin import LOCK
from tests.support.harness.polling import eventually

REPLICA_SETS: Final = "/apis/apps/v1/namespaces/default/replicasets"
LOCKING: Final = RequestMatcher(method="PATCH", path="/nodes/", says=LOCK)
BINDING: Final = RequestMatcher(method="POST", path="/binding")
STEPS: Final = {"locking": LOCKING, "binding": BINDING}

pytestmark = pytest.mark.timeout(240)


@pytest.fixture(scope="module")
def around(planes: Planes) -> Iterator[GpuCluster]:
    """All that is around our extender."""
    with gpu_cluster(planes) as found:
        yield found


@pytest.fixture(scope="module")
def narrow(around: GpuCluster) -> Iterator[InterceptingProxy]:
    """What our extender reaches the API server through."""
    with intercepting_proxy(around.plane) as found:
        yield found


@pytest.fixture
def plane(around: GpuCluster) -> Iterator[ControlPlane]:
    """The control plane, without pods and locks before and after."""
    yield around.plane
    delete_all_pods(around.plane)
    wait_until_unlocked(around.plane)


@pytest.fixture
def ours(
    plane: ControlPlane, narrow: InterceptingProxy, around: GpuCluster
) -> Iterator[ExtenderReplica]:
    """Our extender."""
    with replica(plane, port=around.port, kubeconfig=narrow.kubeconfig) as found:
        yield found


def running(plane: ControlPlane) -> list[str]:
    """Return the pods that run."""
    return [name for name, phase in phases(plane).items() if phase == "Running"]


@contextmanager
def replicated(plane: ControlPlane, pod: Object, count: int) -> Iterator[None]:
    """Keep `count` replicas of a pod."""
    labels = {"app": "load"}
    template = {"metadata": {"labels": labels}, "spec": pod["spec"]}
    spec = {"replicas": count, "selector": {"matchLabels": labels}, "template": template}
    plane.create(REPLICA_SETS, {"metadata": {"name": "load"}, "spec": spec})
    try:
        yield
    finally:
        plane.ask("DELETE", f"{REPLICA_SETS}/load", {"propagationPolicy": "Orphan"})
        # Orphans are let go of before the set itself is gone.
        eventually(lambda: plane.ask("GET", REPLICA_SETS)["items"], lambda found: found == [])


@pytest.mark.parametrize("when", ["before", "after"])
@pytest.mark.parametrize("step", STEPS)
def test_a_kill_in_a_bind_loses_and_leaks_nothing(
    step: str, when: str, plane: ControlPlane, narrow: InterceptingProxy, ours: ExtenderReplica
) -> None:
    names = ("one", "two", "three")
    held = narrow.hold(replace(STEPS[step], is_answered=when == "after"))
    for name in names:
        plane.create(PODS, whole_card(name))
    held.wait()

    ours.kill()
    held.drop()
    ours.start()

    wait_until_running(plane, *names)
    assert have_distinct_cards(plane, *names)
    assert len(wait_for_consistent_usage(plane, ours)) == len(names)
    assert locks(plane) == {}


def test_the_lock_of_a_pod_that_is_gone_is_taken_over(
    plane: ControlPlane, narrow: InterceptingProxy, ours: ExtenderReplica
) -> None:
    held = narrow.hold(replace(LOCKING, is_answered=True))
    plane.create(PODS, whole_card("gone", node="gpu-a"))
    held.wait()
    ours.kill()
    held.drop()
    plane.ask("DELETE", f"{PODS}/gone", {"gracePeriodSeconds": 0})
    assert locks(plane)["gpu-a"].endswith(",default,gone")

    ours.start()
    plane.create(PODS, whole_card("next", node="gpu-a"))

    wait_until_running(plane, "next")
    assert set(wait_for_consistent_usage(plane, ours)) == set(cards(plane, f"{PODS}/next"))
    assert locks(plane) == {}


def test_a_pod_that_is_deleted_in_its_bind_gives_its_devices_back(
    plane: ControlPlane, narrow: InterceptingProxy, ours: ExtenderReplica
) -> None:
    held = narrow.hold(BINDING)
    plane.create(PODS, whole_card("going", node="gpu-a"))
    held.wait()

    plane.ask("DELETE", f"{PODS}/going", {"gracePeriodSeconds": 0})
    held.go()

    wait_for_metrics(ours, reservations_held=0, binds_waiting=0)
    wait_until_unlocked(plane)
    plane.create(PODS, whole_card("one", node="gpu-a"))
    plane.create(PODS, whole_card("two", node="gpu-a"))
    wait_until_running(plane, "one", "two")
    assert have_distinct_cards(plane, "one", "two")
    assert len(wait_for_consistent_usage(plane, ours)) == CARDS


def test_pods_are_scheduled_after_the_api_server_was_killed_meanwhile(
    plane: ControlPlane, ours: ExtenderReplica
) -> None:
    count = len(NODES) * CARDS * 2
    pod = shared_gpu_pod("half", memory_mib=2000, cores=50)
    with replicated(plane, pod, count):
        eventually(lambda: running(plane), bool)

        plane.stop("kube-apiserver", how=signal.SIGKILL)
        plane.start("kube-apiserver")

        # Pods that failed allocation during the outage are replaced once the controllers' backoff
        # ends.
        eventually(lambda: running(plane), lambda found: len(found) == count, limit_s=140)
        assert set(wait_for_consistent_usage(plane, ours).values()) == {(2, 4000, 100)}
        assert locks(plane) == {}
