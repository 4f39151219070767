"""Return to the previous node for jobs without constraints between nodes."""

import json

import pytest

from springtide.model.gang_job import MissReason, WaitReason
from springtide.model.npu import ASCEND_910, NPU_CORE
from tests.support.harness.gang_cluster import GangCluster


def evicted(*previous, nodes="abcd", chips=8, **config):
    """Return a cluster with a pending job whose ranks ran on the `previous` nodes."""
    cluster = GangCluster(*nodes, **config)
    cluster.scheduler.history.cache.restore("j", dict(enumerate(previous)), last_seen_s=0)
    cluster.add_job("j", len(previous), chips)
    return cluster


def occupy(cluster, node, chips=8, **metadata):
    annotations = {ASCEND_910: ",".join(f"Ascend910-{chip}" for chip in range(chips))}
    cluster.add_pod(
        f"on-{node}", chips, spec={"nodeName": node}, annotations=annotations, **metadata
    )


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("resource", "count"),
    [(ASCEND_910, 8), ("nvidia.com/gpu", 8), ("huawei.com/Ascend310P-2c", 1), (NPU_CORE, 4)],
)
def test_renamed_pods_of_the_same_owner_return(resource, count):
    cluster = GangCluster(resource=resource)
    placements = []
    for job, nodes in (("old", "yz"), ("new", "ab")):
        for name in nodes:
            node = cluster.add_node(name, labels={"servertype": "Ascend310P-8"})
            if resource == NPU_CORE:
                node["metadata"]["annotations"] = {
                    "baseDeviceInfos": json.dumps({"Ascend310P-0": {}})
                }
        cluster.add_job(job, 2, count, owner="uid")
        cluster.cycle()
        placements.append(cluster.nodes_of(job))
        cluster.delete_pods(job)

    assert placements[0] == placements[1]
    assert set(placements[1]) <= {"y", "z"}


def test_a_deployment_returns_after_scale_in_and_a_new_revision():
    cluster = GangCluster("x", "y", "z", resource="nvidia.com/gpu")

    def create(revision, *names):
        owner = {"kind": "ReplicaSet", "name": f"d-{revision}", "uid": revision, "controller": True}
        for name in names:
            cluster.add_pod(name, ownerReferences=[owner], labels={"pod-template-hash": revision})
        return sorted(assignment.node for assignment in cluster.cycle().assignments)

    create("v1", "d-k", "d-l", "d-m")
    cluster.add_node("a")
    del cluster.pods["d-k"], cluster.pods["d-m"]
    assert create("v1", "d-p", "d-q") == ["x", "z"]
    cluster.delete_pods("d")
    assert create("v2", "d-r", "d-s", "d-t") == ["x", "y", "z"]


@pytest.mark.parametrize(
    ("change", "miss"),
    [
        (lambda cluster: cluster.nodes.pop("b"), MissReason.NODE_GONE),
        (
            lambda cluster: cluster.nodes["b"]["spec"].update(unschedulable=True),
            MissReason.NODE_UNAVAILABLE,
        ),
        (lambda cluster: cluster.set_health("b", switch="UnHealthy"), MissReason.NODE_UNAVAILABLE),
        (lambda cluster: cluster.set_health("b", unhealthy=[0]), MissReason.NODE_UNAVAILABLE),
        (lambda cluster: occupy(cluster, "b"), MissReason.NODE_BUSY),
    ],
)
def test_losing_a_node_moves_only_its_rank(change, miss):
    cluster = evicted("c", "b", "a")
    change(cluster)

    result = cluster.cycle()

    assert cluster.nodes_of("j") == ["c", "d", "a"]
    assert {assignment.previous_node: assignment.miss for assignment in result.assignments} == {
        "a": None,
        "b": miss,
        "c": None,
    }
    assert cluster.scheduler.history.cache.preferred("j")[1] == "d"


def test_the_preference_is_dropped_if_it_would_block_the_gang():
    cluster = evicted("a", "gone", nodes="ab")
    cluster.pods["j-1"]["spec"]["nodeSelector"] = {"kubernetes.io/hostname": "a"}
    cluster.set_health("a", switch="SubHealthy")

    result = cluster.cycle()

    assert cluster.nodes_of("j") == ["b", "a"]
    assert result.assignments[0].miss is MissReason.TOPOLOGY


def test_without_the_preference_the_cache_is_neither_read_nor_written():
    cluster = evicted("d", "c", prefer_previous_node=False)

    cluster.cycle()

    assert cluster.nodes_of("j") == ["a", "b"]
    assert cluster.scheduler.history.cache.preferred("j") == {0: "d", 1: "c"}


def test_the_node_with_the_worst_score_wins_with_other_chips():
    cluster = evicted("d", chips=1)
    occupy(cluster, "a", 7)
    cluster.set_health("d", unhealthy=[0, 1, 2, 3], switch="SubHealthy")

    (assignment,) = cluster.cycle().assignments

    assert (assignment.node, assignment.grant.chips) == ("d", (4,))


def test_scores_decide_if_the_node_is_no_candidate():
    cluster = evicted("gone", chips=1)
    occupy(cluster, "c", 7)

    assert cluster.cycle().assignments[0].node == "c"


@pytest.mark.parametrize(("nodes", "expected"), [("ab", "b"), ("a", "a")])
def test_the_node_of_a_scaled_in_rank_is_taken_last(nodes, expected):
    cluster = evicted("gone", nodes=nodes)
    cluster.scheduler.history.cache.restore("j", {1: "a"}, last_seen_s=0)

    assert cluster.cycle().assignments[0].node == expected


@pytest.mark.parametrize(("value", "nodes"), [("null", ["d"]), ("normal-schema", [None])])
def test_the_preference_does_not_override_switch_affinity(value, nodes):
    cluster = evicted("d")
    cluster.add_job("j", labels={"tor-affinity": value})

    cluster.cycle()

    assert cluster.nodes_of("j") == nodes


def test_a_subhealthy_node_loses_against_an_equal_one():
    cluster = evicted("gone")
    cluster.set_health("a", switch="SubHealthy")

    assert cluster.cycle().assignments[0].node == "b"


def test_a_displaced_rank_prefers_a_node_with_its_image():
    cluster = evicted("gone", chips=1)
    occupy(cluster, "a", 7)
    cluster.add_node("y", images=["other:1"])
    cluster.add_node("z", images=["docker.io/library/j:1"])

    assert cluster.cycle().assignments[0].node == "z"


def test_other_jobs_avoid_the_previous_nodes_of_a_pending_job():
    cluster = evicted("a", "b")
    cluster.add_job("first", 2, spec={"priority": 1})

    cluster.cycle()

    assert (cluster.nodes_of("first"), cluster.nodes_of("j")) == (["c", "d"], ["a", "b"])


@pytest.mark.parametrize(("is_released", "expected"), [(True, "d"), (False, "a")])
def test_a_job_waits_a_bounded_time_for_a_terminating_pod(is_released, expected):
    cluster = evicted("d", return_wait_s=10)
    occupy(cluster, "d", deletionTimestamp="2026-01-01T00:00:00Z")

    assert cluster.cycle().waiting["default/j"].reason is WaitReason.RETURN_WAIT
    cluster.now_s += 10
    if is_released:
        del cluster.pods["on-d"]
    assert cluster.cycle().assignments[0].node == expected
