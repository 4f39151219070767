"""For how long inference waits for a terminating pod before it evicts another gang."""

import pytest

from springtide.model.gang_job import WaitReason
from springtide.model.workload import HASH_LABEL
from tests.support.harness.peak_cluster import PeakCluster, evicted_jobs


def evicted_at(cluster, at_s):
    cluster.now_s = at_s - 1
    return evicted_jobs(cluster.decide())


def beside_a_replica(service, grace_s):
    """A replica terminates on the only node that `train` leaves."""
    cluster = PeakCluster(3)
    cluster.train("train", [0, 1])
    cluster.add_replica(f"{service}-v1", 0, labels={HASH_LABEL: "v1"}, spec={"priority": 100})
    cluster.cycle()
    cluster.terminate(f"{service}-v1-0", grace_s)
    cluster.add_replica("chat-v2", 0, labels={HASH_LABEL: "v2"}, spec={"priority": 100})
    return cluster


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize(("grace_s", "wait_s"), [(30, 300), (900, 960)])
def test_a_victim_is_waited_for_through_its_grace_period(grace_s, wait_s, restarts):
    cluster = PeakCluster(4)
    cluster.train("a", [0, 1])
    cluster.train("b", [2, 3])
    cluster.serve("chat", 1)
    for eviction in cluster.decide().evictions:
        cluster.terminate(eviction.task.pod.name, grace_s)
    begun_s = cluster.now_s
    if restarts:
        cluster.change_leader()

    assert evicted_at(cluster, begun_s + 100) == []
    assert evicted_at(cluster, begun_s + wait_s - 1) == []
    assert evicted_at(cluster, begun_s + wait_s) == ["a"]


@pytest.mark.parametrize(
    ("service", "grace_s", "wait_s"),
    [("code", 135, 300), ("code", 136, 15), ("code", 3600, 15), ("chat", 3600, 300)],
    ids=["near", "not quite near", "far", "its own update"],
)
def test_another_pod_is_waited_for_only_if_its_deadline_is_near(service, grace_s, wait_s):
    cluster = beside_a_replica(service, grace_s)
    begun_s = cluster.now_s

    assert evicted_at(cluster, begun_s + min(wait_s - 1, 15)) == []
    assert evicted_at(cluster, begun_s + wait_s - 1) == []
    assert evicted_at(cluster, begun_s + wait_s) == ["train"]


def test_a_pod_that_can_evict_nothing_asks_for_a_node_beside_a_long_drain():
    cluster = beside_a_replica("code", 3600)
    cluster.pods["chat-v2-0"]["spec"]["priority"] = 0
    cluster.now_s += 60

    assert cluster.decide().waiting["default/chat-v2"].reason is WaitReason.RESOURCES
