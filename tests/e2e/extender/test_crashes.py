"""Extender crashes at each bind step, and API server restarts, lose and leak nothing."""

import signal
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

import pytest
from msgspec.structs import replace

from tests.e2e.conftest import PlaneFactory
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
LOCKING: Final = RequestMatcher(method="PATCH", path="/nodes/", body=LOCK)
BINDING: Final = RequestMatcher(method="POST", path="/binding")
STEPS: Final = {"locking": LOCKING, "binding": BINDING}

pytestmark = pytest.mark.timeout(240)


@pytest.fixture(scope="module")
def cluster(planes: PlaneFactory) -> Iterator[GpuCluster]:
    """The cluster, without the extender."""
    with gpu_cluster(planes) as running_cluster:
        yield running_cluster


@pytest.fixture(scope="module")
def proxy(cluster: GpuCluster) -> Iterator[InterceptingProxy]:
    """The proxy between the extender and the API server."""
    with intercepting_proxy(cluster.plane) as running_proxy:
        yield running_proxy


@pytest.fixture
def plane(cluster: GpuCluster) -> Iterator[ControlPlane]:
    """The control plane, without pods and locks before and after."""
    yield cluster.plane
    delete_all_pods(cluster.plane)
    wait_until_unlocked(cluster.plane)


@pytest.fixture
def extender(
    plane: ControlPlane, proxy: InterceptingProxy, cluster: GpuCluster
) -> Iterator[ExtenderReplica]:
    with replica(plane, port=cluster.port, kubeconfig=proxy.kubeconfig) as process:
        yield process


def running_pods(plane: ControlPlane) -> list[str]:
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
        plane.request("DELETE", f"{REPLICA_SETS}/load", {"propagationPolicy": "Orphan"})
        # The pods are orphaned before the ReplicaSet is deleted.
        eventually(lambda: plane.request("GET", REPLICA_SETS)["items"], lambda items: items == [])


@pytest.mark.parametrize("when", ["before", "after"])
@pytest.mark.parametrize("step", STEPS)
def test_a_kill_in_a_bind_loses_and_leaks_nothing(
    step: str, when: str, plane: ControlPlane, proxy: InterceptingProxy, extender: ExtenderReplica
) -> None:
    names = ("one", "two", "three")
    held = proxy.hold(replace(STEPS[step], holds_response=when == "after"))
    for name in names:
        plane.create(PODS, whole_card(name))
    held.wait()

    extender.kill()
    held.drop()
    extender.start()

    wait_until_running(plane, *names)
    assert have_distinct_cards(plane, *names)
    assert len(wait_for_consistent_usage(plane, extender)) == len(names)
    assert locks(plane) == {}


def test_node_lock_of_a_deleted_pod_is_taken_over(
    plane: ControlPlane, proxy: InterceptingProxy, extender: ExtenderReplica
) -> None:
    held = proxy.hold(replace(LOCKING, holds_response=True))
    plane.create(PODS, whole_card("gone", node="gpu-a"))
    held.wait()
    extender.kill()
    held.drop()
    plane.request("DELETE", f"{PODS}/gone", {"gracePeriodSeconds": 0})
    assert locks(plane)["gpu-a"].endswith(",default,gone")

    extender.start()
    plane.create(PODS, whole_card("next", node="gpu-a"))

    wait_until_running(plane, "next")
    assert set(wait_for_consistent_usage(plane, extender)) == set(cards(plane, f"{PODS}/next"))
    assert locks(plane) == {}


def test_pod_deleted_during_bind_releases_its_devices(
    plane: ControlPlane, proxy: InterceptingProxy, extender: ExtenderReplica
) -> None:
    held = proxy.hold(BINDING)
    plane.create(PODS, whole_card("going", node="gpu-a"))
    held.wait()

    plane.request("DELETE", f"{PODS}/going", {"gracePeriodSeconds": 0})
    held.release()

    wait_for_metrics(extender, reservations_held=0, binds_waiting=0)
    wait_until_unlocked(plane)
    plane.create(PODS, whole_card("one", node="gpu-a"))
    plane.create(PODS, whole_card("two", node="gpu-a"))
    wait_until_running(plane, "one", "two")
    assert have_distinct_cards(plane, "one", "two")
    assert len(wait_for_consistent_usage(plane, extender)) == CARDS


def test_pods_are_scheduled_after_the_api_server_was_killed_meanwhile(
    plane: ControlPlane, extender: ExtenderReplica
) -> None:
    count = len(NODES) * CARDS * 2
    pod = shared_gpu_pod("half", memory_mib=2000, cores=50)
    with replicated(plane, pod, count):
        eventually(lambda: running_pods(plane), bool)

        plane.stop("kube-apiserver", sig=signal.SIGKILL)
        plane.start("kube-apiserver")

        # Pods that failed allocation during the outage are replaced once the controllers' backoff
        # ends.
        eventually(lambda: running_pods(plane), lambda names: len(names) == count, timeout_s=140)
        assert set(wait_for_consistent_usage(plane, extender).values()) == {(2, 4000, 100)}
        assert locks(plane) == {}
