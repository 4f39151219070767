"""Rejected pods are woken when they fit, at a limited rate."""

import pytest

from springtide.base.annotations import RETRY_AT
from springtide.base.quantity import parse
from springtide.engine.extender import PatchPod
from springtide.model.quotas import NamespaceQuota
from tests.support.builders.records import card, pod
from tests.support.harness.device_scheduler import SchedulerCluster, gpu_node, stored


def woken(cluster: SchedulerCluster, seconds: int) -> list[str]:
    cluster.executed.clear()
    for _ in range(seconds):
        cluster.wait(1)
    patches = (command for command in cluster.executed if isinstance(command, PatchPod))
    return [patch.name for patch in patches if patch.annotations.get(RETRY_AT)]


def full_node() -> SchedulerCluster:
    """Return a cluster in which n1 is full and n2 is free."""
    cluster = SchedulerCluster()
    cluster.add(gpu_node("n1", card("a")), gpu_node("n2", card("b")))
    cluster.filter(stored(pod("holder", gpu=1)), ["n1"])
    return cluster


@pytest.mark.parametrize("change", ["deletion", "registration"])
def test_a_pod_is_woken_with_backoff_once_devices_are_free(change: str) -> None:
    cluster, pending = full_node(), stored(pod("p", gpu=1))
    cluster.filter(pending, ["n1", "n3"])
    assert woken(cluster, 10) == []

    if change == "deletion":
        cluster.delete("default/holder")
    else:
        cluster.add(gpu_node("n3", card("c")))

    assert woken(cluster, 1) == ["p"]
    assert woken(cluster, 60) == ["p"] * 3
    assert cluster.filter(pending).node
    assert woken(cluster, 60) == []
    assert RETRY_AT not in cluster.pods[pending.uid].annotations


def test_a_pod_is_woken_when_its_quota_is_lifted() -> None:
    cluster = full_node()
    limits = (("nvidia.com/gpumem", parse("1")),)
    cluster.scheduler.update_quota(NamespaceQuota(namespace="default", name="q", limits=limits))
    cluster.filter(stored(pod("p", gpu=1, gpumem=10)))
    assert woken(cluster, 1) == []

    cluster.scheduler.delete_quota("default", "q")

    assert woken(cluster, 1) == ["p"]


def test_ten_pods_are_woken_per_tick_in_order_of_priority() -> None:
    cluster = full_node()
    for index in range(12):
        cluster.filter(stored(pod(f"p{index}", gpu=1, priority=index)), ["n1"])
    cluster.delete("default/holder")

    assert woken(cluster, 1) == [f"p{index}" for index in range(11, 1, -1)]
    assert woken(cluster, 1) == ["p1", "p0"]
