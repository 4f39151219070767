"""`return-hold` ends early if its gang cannot use the nodes."""

import pytest

from springtide.engine.gang_scheduler.evicted import ABSENT_S_MAX
from springtide.engine.gang_scheduler.return_hold import UNUSABLE_S_MAX
from tests.support.harness.peak_cluster import HOUR_S, PeakCluster

GATED = {"schedulingGates": [{"name": "example.com/data"}]}


def evicted_gang():
    """`train` has no pods, and a replica runs on one of its three nodes. `next` waits."""
    cluster = PeakCluster(3, return_hold_s=24 * HOUR_S)
    cluster.train("train", range(3))
    cluster.peak(1)
    cluster.add_job("next", 1)
    cluster.groups["next"]["metadata"]["creationTimestamp"] = "2030-01-01T00:00:00Z"
    return cluster


def started_after(cluster, seconds):
    assert not cluster.cycle().assignments
    cluster.now_s += seconds - 1
    cluster.cycle()
    cluster.change_leader()
    return {item.job for item in cluster.cycle().assignments}


@pytest.mark.parametrize("is_peak_over", [False, True])
@pytest.mark.parametrize(
    "job",
    [{"size": 4}, {"chips": 16}, {"spec": GATED}, {"spec": {"nodeSelector": {"pool": "other"}}}],
    ids=["more pods", "larger pods", "gated", "another pool"],
)
def test_the_hold_of_a_gang_that_cannot_start_ends(job, is_peak_over):
    cluster = evicted_gang()
    cluster.add_job("train", **{"size": 3} | job)
    if is_peak_over:
        cluster.delete_pods("chat")

    assert started_after(cluster, UNUSABLE_S_MAX) == {"default/next"}


@pytest.mark.parametrize(("spec", "seconds"), [(None, HOUR_S), (GATED, UNUSABLE_S_MAX - 1)])
def test_a_hold_outlasts_the_peak_and_a_short_gate(spec, seconds):
    cluster = evicted_gang()
    cluster.add_job("train", 3, spec=spec)

    assert not started_after(cluster, seconds)


def test_a_hold_outlasts_a_lost_node_if_the_end_of_the_peak_frees_a_substitute():
    cluster = evicted_gang()
    cluster.add_node("spare")
    cluster.peak(2)
    del cluster.nodes[min({"n0", "n1", "n2"}.difference(cluster.nodes_of("chat")))]
    cluster.add_job("train", 3)

    assert not started_after(cluster, HOUR_S)


def test_a_gang_that_never_gets_all_its_pods_counts_as_absent():
    cluster = evicted_gang()
    cluster.add_job("train", 2, minMember=3)
    assert not started_after(cluster, 600)

    cluster.now_s += ABSENT_S_MAX

    assert [item.job for item in cluster.cycle().assignments] == ["default/next"]


def test_two_gangs_that_have_each_lost_a_node_do_not_bar_each_other():
    cluster = PeakCluster(6, return_hold_s=24 * HOUR_S)
    cluster.train("a", [0, 1, 2])
    cluster.train("b", [3, 4, 5])
    cluster.peak(6)
    cluster.delete_pods("chat")
    for job, node in (("a", "n0"), ("b", "n3")):
        cluster.nodes[node]["spec"]["unschedulable"] = True
        cluster.add_job(job, 3)

    message = cluster.cycle().waiting["default/a"].message

    assert "reserved for the evicted job default/b until 2027-01-16T08:00:01Z (2 nodes)" in message
    assert started_after(cluster, UNUSABLE_S_MAX) == {"default/a"}


def test_a_job_that_was_suspended_does_not_wait_for_the_job_that_took_its_nodes():
    cluster = evicted_gang()
    cluster.scheduler.history.evicted.release("train")
    cluster.cycle()
    cluster.add_node("x")
    cluster.add_node("y")
    cluster.add_job("train", 3)

    cluster.cycle()

    assert all(cluster.nodes_of("train"))


@pytest.mark.parametrize(("gpus", "started"), [(16, {"default/next"}), (24, set())])
def test_a_hold_ends_if_the_queue_can_never_take_the_gang(gpus, started):
    cluster = evicted_gang()
    cluster.add_job("train", 3)
    cluster.add_queue("default", capability={cluster.resource: gpus})

    assert started_after(cluster, UNUSABLE_S_MAX) == started


@pytest.mark.parametrize(("cpu", "started"), [(192, {"default/next"}), (191, set())])
def test_the_pods_of_a_daemon_set_are_not_expected_to_leave(cpu, started):
    cluster = evicted_gang()
    owner = {"kind": "DaemonSet", "name": "cache", "uid": "cache", "controller": True}
    for node in cluster.nodes:
        spec = {"nodeName": node, "priority": 1000}
        cluster.add_pod(f"cache-{node}", {}, spec=spec, ownerReferences=[owner])
    cluster.add_job("train", 3, {cluster.resource: 8, "cpu": cpu})

    assert started_after(cluster, UNUSABLE_S_MAX) == started
