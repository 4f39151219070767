"""A running gang that loses a rank gets room for it before a later job does."""

import pytest

from springtide.engine.gang_scheduler.cycle import Purpose
from springtide.engine.gang_scheduler.lost_ranks import KEPT_S
from springtide.model.gang_job import WaitReason
from springtide.policies.gang.registry import build_scheduler
from tests.support.harness.peak_cluster import PeakCluster, evicted_jobs
from tests.support.harness.topology_cluster import TopologyCluster, levels, racks, super_pods

GPU = "nvidia.com/gpu"


def drained(ranks=(2,), group=None, **config):
    """`train` has lost these of its three pods and their nodes. `next` wants the node `new`."""
    cluster = PeakCluster(3, **config)
    cluster.train("train", range(3), **(group or {}))
    cluster.cycle()
    for rank in ranks:
        del cluster.pods[f"train-{rank}"], cluster.nodes[f"n{rank}"]
    cluster.add_node("new")
    cluster.add_job("next", 1)
    return cluster


@pytest.mark.parametrize("group", [None, {"minResources": {GPU: 24}}])
@pytest.mark.parametrize("case", ["plain", "new leader", "no preference"])
def test_room_is_kept_through_the_back_off(case, group):
    cluster = drained(group=group, prefer_previous_node=case != "no preference")
    if case == "new leader":
        cluster.change_leader()

    assert (
        cluster.cycle()
        .waiting["default/next"]
        .message.endswith(
            "room on new is reserved until 2027-01-15T08:20:02Z "
            "for the pods that the running job default/train has lost"
        )
    )
    cluster.now_s += 600
    cluster.add_job("train", 3, **(group or {}))
    cluster.cycle()
    assert cluster.nodes_of("train") == ["n0", "n1", "new"]


def test_the_room_is_released_in_time_even_if_leaders_change():
    cluster = drained()
    assert cluster.cycle().due_s == cluster.now_s + KEPT_S
    cluster.now_s += KEPT_S - 2
    cluster.change_leader()
    assert not cluster.cycle().assignments
    cluster.change_leader()

    assert [item.job for item in cluster.cycle().assignments] == ["default/next"]


def test_the_first_free_node_is_kept_for_a_gang_that_needs_two():
    cluster = drained(ranks=(1, 2))
    cluster.add_job("train", 3)
    assert not cluster.cycle().assignments

    cluster.add_node("second")
    cluster.cycle()

    assert all(cluster.nodes_of("train"))


def test_a_gang_that_can_be_whole_now_goes_before_one_that_cannot():
    cluster = PeakCluster(5)
    cluster.train("a", range(3))
    cluster.train("b", [3, 4])
    cluster.cycle()
    del cluster.pods["a-1"], cluster.pods["a-2"], cluster.pods["b-1"]
    del cluster.nodes["n2"], cluster.nodes["n4"]
    cluster.add_job("b", 2)

    cluster.cycle()

    assert cluster.nodes_of("b") == ["n3", "n1"]


@pytest.mark.parametrize("config", [{}, {"min_run_s": 3600}, {"eviction_delay_s": 60}])
def test_inference_takes_the_room_without_an_eviction(config):
    cluster = drained(**config)

    assert cluster.peak(1) == []
    assert cluster.nodes_of("chat") == ["new"]


def test_a_gang_may_evict_for_the_rest_of_its_lost_ranks():
    high = {"spec": {"priority": 9}}
    cluster = drained(ranks=(1, 2), group=high)
    cluster.add_node("n9")
    cluster.train("low", [9])
    cluster.add_job("train", 3, **high)

    assert evicted_jobs(cluster.cycle()) == ["low"]
    cluster.cycle()
    assert all(cluster.nodes_of("train"))


def test_the_lost_ranks_part_of_the_queues_limit_is_kept_too():
    cluster = drained()
    cluster.add_node("second")
    cluster.add_queue("default", capability={GPU: 24})

    assert cluster.cycle().waiting["default/next"].reason is WaitReason.QUEUE


def test_room_is_kept_only_in_the_gangs_domain():
    cluster = PeakCluster(0)
    for index, rack in enumerate("aaba"):
        cluster.add_node(f"n{index}", labels={"rack": rack})
    cluster.train("train", [0, 1])
    for pod in cluster.pods.values():
        pod["metadata"]["annotations"]["kueue.x-k8s.io/podset-required-topology"] = "rack"
    cluster.cycle()
    del cluster.pods["train-1"], cluster.nodes["n1"]
    cluster.add_job("next", 1)

    assert [item.node for item in cluster.cycle().assignments] == ["n2"]


@pytest.mark.parametrize("case", ["finishing", "above its minimum", "its own node", "launcher"])
def test_no_room_is_kept_for_a_gang_that_needs_none(case):
    cluster = PeakCluster(4)
    cluster.train("train", range(3), minMember=2 if case == "above its minimum" else 3)
    if case == "launcher":
        cluster.pods["train-2"]["spec"]["containers"][0]["resources"] = {}
    cluster.cycle()
    if case == "finishing":
        cluster.pods["train-2"]["status"]["phase"] = "Succeeded"
    elif case == "its own node":
        cluster.terminate("train-2")
    else:
        del cluster.pods["train-2"]
    cluster.add_job("next", 1 if case == "its own node" else 2)

    cluster.cycle()

    assert all(cluster.nodes_of("next"))


@pytest.mark.parametrize(("deserved", "node"), [(8, "new"), (0, None)])
def test_another_queue_takes_the_room_only_within_its_quota(deserved, node):
    cluster = drained()
    cluster.add_queue("default", reclaimable=False)
    cluster.add_queue("other", deserved={GPU: deserved})
    cluster.add_job("next", 1, queue="other")

    cluster.cycle()

    assert cluster.nodes_of("next") == [node]


def test_a_short_gang_of_lower_priority_does_not_take_the_room():
    cluster = PeakCluster(4)
    cluster.train("high", [0, 1], spec={"priority": 9})
    cluster.train("low", [2, 3])
    cluster.cycle()
    del cluster.pods["high-1"], cluster.pods["low-1"], cluster.nodes["n3"]
    cluster.add_job("low", 2)

    assert not cluster.cycle().assignments


@pytest.mark.parametrize("has_pods", [False, True])
@pytest.mark.parametrize("minimum", [3, 4])
@pytest.mark.parametrize("policy", [super_pods(2), levels(2), racks(2, 2)])
def test_a_block_that_lacks_one_node_keeps_the_other(policy, minimum, has_pods):
    cluster = TopologyCluster(2, 2)
    cluster.scheduler = build_scheduler(Purpose.LIVE)
    cluster.place(4, policy, minMember=minimum)
    cluster.cordon(cluster.nodes_of("job")[3])
    del cluster.pods["job-2"], cluster.pods["job-3"]
    if has_pods:
        cluster.add_job("job", 4, annotations=policy, minMember=minimum)
    cluster.add_job("next", 1)

    assert "has lost" in cluster.cycle().waiting["default/next"].message


def test_the_old_gang_of_a_deployment_keeps_no_room_against_the_new_one():
    cluster = PeakCluster(3)

    def adopt(name):
        owner = {"kind": "ReplicaSet", "name": f"chat-{name}", "uid": name, "controller": True}
        cluster.groups[name]["metadata"]["ownerReferences"] = [owner]
        for rank in range(2):
            cluster.pods[f"{name}-{rank}"]["metadata"]["labels"] = {"pod-template-hash": name}

    cluster.train("old", [0, 1])
    adopt("old")
    cluster.cycle()
    del cluster.pods["old-1"]
    cluster.add_job("new", 2)
    adopt("new")

    assert len(cluster.cycle().assignments) == 2
