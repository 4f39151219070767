"""All-or-nothing allocation with the Kubernetes filters and HAMi devices."""

import json
import random

import pytest

from springtide.model.gang_job import WaitReason
from springtide.model.npu import ASCEND_910
from tests.support.harness.gang_cluster import GangCluster

GPU = "nvidia.com/gpu"


def nodes_with(*chips):
    cluster = GangCluster()
    for index, count in enumerate(chips):
        cluster.add_node(f"n{index}", count)
    return cluster


def register(cluster, annotation, kind, *, slots):
    for name, node in cluster.nodes.items():
        device = {"count": slots, "devmem": 32768, "devcore": 100, "type": kind, "health": True}
        devices = [{"id": f"{name}-{index}", "index": index, **device} for index in range(2)]
        node["metadata"]["annotations"] = {annotation: json.dumps(devices)}


def test_a_gang_below_its_minimum_holds_nothing():
    cluster = nodes_with(*[1] * 8)
    cluster.add_job("a", 20, chips=1)
    cluster.add_job("b", 8, chips=1)

    result = cluster.cycle()

    assert result.waiting["default/a"].message.startswith("8 of 20 pending pods fit")
    assert not any(cluster.nodes_of("a"))
    assert all(cluster.nodes_of("b"))


@pytest.mark.parametrize(("free", "roles"), [(5, ["t1"] * 3 + ["t2"] * 2), (4, [])])
def test_roles_get_their_minimums_first(free, roles):
    cluster = nodes_with(free)
    cluster.add_job("a", 8, chips=1, minMember=5, minTaskMember={"t1": 2, "t2": 2})
    for index, pod in enumerate(cluster.pods.values()):
        pod["metadata"]["annotations"]["volcano.sh/task-spec"] = "t1" if index < 6 else "t2"

    assert sorted(assignment.task.role for assignment in cluster.cycle().assignments) == roles


def test_roles_without_accelerators_get_their_minimums_first():
    cluster = nodes_with(1)
    cluster.nodes["n0"]["status"]["allocatable"]["pods"] = "5"
    cluster.add_job("a", 8, chips=0, minMember=5, minTaskMember={"t1": 2, "t2": 2})
    for index, pod in enumerate(cluster.pods.values()):
        pod["metadata"]["annotations"]["volcano.sh/task-spec"] = "t1" if index < 6 else "t2"

    roles = sorted(assignment.task.role for assignment in cluster.cycle().assignments)

    assert roles == ["t1"] * 3 + ["t2"] * 2


def test_a_discarded_attempt_frees_hami_devices():
    cluster = GangCluster("n", resource="huawei.com/Ascend910A")
    register(cluster, "hami.io/node-register-Ascend910A", "Ascend910A", slots=1)
    for name, size in (("a", 3), ("b", 1), ("c", 1)):
        cluster.add_job(name, size, chips=1)

    first, second = cluster.decide().assignments

    assert (first.job, second.job) == ("default/b", "default/c")
    assert first.allocations != second.allocations


def test_finished_pods_on_a_removed_node_count_and_are_no_fault():
    cluster = GangCluster(resource=GPU)
    cluster.add_node("n0", 3)
    cluster.add_node("n1", 3)
    cluster.add_job("a", 6, chips=1, labels={"fault-scheduling": "force"})
    cluster.cycle()
    for rank in range(3):
        cluster.pods[f"a-{rank}"]["status"]["phase"] = "Succeeded"
    del cluster.nodes["n0"], cluster.pods["a-5"]
    cluster.add_job("a", 6, chips=1, labels={"fault-scheduling": "force"})

    result = cluster.cycle()

    assert [assignment.task.pod.name for assignment in result.assignments] == ["a-5"]
    assert not result.evictions


def test_hami_gangs_share_gpus_by_memory():
    cluster = GangCluster("n", resource=GPU)
    register(cluster, "hami.io/node-nvidia-register", "NVIDIA-V100", slots=10)
    cluster.add_job("a", 5, chips={GPU: 1, "nvidia.com/gpumem": 16000}, minMember=2)

    result = cluster.cycle()

    assert cluster.nodes_of("a") == ["n"] * 4 + [None]
    assert "CardInsufficientMemory" in result.waiting["default/a"].message


def test_higher_priority_goes_first():
    cluster = GangCluster("n")
    cluster.add_job("a")
    cluster.add_job("b", spec={"priority": 1})

    assert [assignment.job for assignment in cluster.cycle().assignments] == ["default/b"]


def test_gated_pods_hold_back_their_gang():
    cluster = GangCluster("a", "b")
    cluster.add_job("j", 2)
    cluster.pods["j-1"]["spec"]["schedulingGates"] = [{"name": "quota"}]

    assert cluster.cycle().waiting["default/j"].reason is WaitReason.NOT_ENOUGH_PODS


def test_an_empty_cluster_is_named_as_the_reason():
    cluster = GangCluster()
    cluster.add_job("j")

    assert "there are no nodes" in cluster.cycle().waiting["default/j"].message


def test_anti_affinity_of_a_pod_placed_in_the_same_cycle_applies():
    cluster = GangCluster("n0", "n1", resource=GPU)
    term = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"x": "y"}}}
    affinity = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    cluster.add_pod("p-0", 1, labels={"x": "y"})
    cluster.add_pod("p-1", 4, spec={"affinity": affinity})
    cluster.add_pod("p-2", 1, labels={"x": "y"})

    cluster.cycle()

    assert cluster.nodes_of("p") == ["n0", "n1", "n0"]


def test_workers_with_affinity_follow_their_launcher():
    cluster = GangCluster("n0", "n1")
    term = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"x": "y"}}}
    affinity = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    cluster.add_pod("j-0", 0, labels={"x": "y"}, annotations={"scheduling.k8s.io/group-name": "j"})
    cluster.add_job("j", 3, chips=4, spec={"affinity": affinity})

    cluster.cycle()

    assert cluster.nodes_of("j") == ["n0"] * 3


def test_preferred_node_affinity_is_scored():
    cluster = GangCluster("a")
    cluster.add_node("b", labels={"fast": "yes"})
    term = {
        "weight": 1,
        "preference": {"matchExpressions": [{"key": "fast", "operator": "Exists"}]},
    }
    affinity = {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [term]}}
    cluster.add_job("j", spec={"affinity": affinity})

    assert cluster.cycle().assignments[0].node == "b"


@pytest.mark.exhaustive
@pytest.mark.parametrize("seed", range(10))
def test_incremental_scores_equal_those_of_a_new_session(seed):
    rng, resource = random.Random(seed), (GPU, ASCEND_910)[seed % 2]
    cluster = GangCluster("a", "b", "c", resource=resource)
    for index in range(8):
        cluster.add_job(
            f"j{index}", 2, {resource: rng.choice([1, 2, 4]), "cpu": rng.choice([1, 90])}
        )
    other = cluster.snapshot()

    with cluster.scheduler.session(*cluster.snapshot(), now_s=0) as session:
        tasks = [(job, task) for job in session.jobs.values() for task in job.pending]
        for job, task in rng.choices(tasks, k=40):
            session.fork()
            if task.pod.uid in session.assignments:
                session.release(task.pod.uid)
            else:
                session.allocate(job, task, rng.randrange(3))
            rng.choice([session.commit, session.commit, session.commit, session.revert])()
            with cluster.scheduler.session(*other, now_s=0) as fresh:
                for assignment in session.assignments.values():
                    fresh.assume(assignment)
                assert session.scores(job, task).tolist() == fresh.scores(job, task).tolist()
        assert not session.ledger.overcommitted()
