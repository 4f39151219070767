"""Queues, preempt, reclaim and reservations."""

import random
from collections import Counter

import pytest
from msgspec.structs import replace

from springtide.model.gang_job import EvictionReason, WaitReason
from springtide.model.npu import ASCEND_910 as NPU
from tests.support.harness.gang_cluster import GangCluster
from tests.support.sampling import sampled

HIGH = {"priority": 100}
ELASTIC = {"minMember": 1}


def cluster_of(size, **queues):
    cluster = GangCluster(*(f"n{index:02}" for index in range(size)))
    for name, spec in queues.items():
        cluster.add_queue(name, **spec)
    return cluster


def running(cluster, job):
    return sum(node is not None for node in cluster.nodes_of(job))


def evicted(result):
    return sorted(eviction.task.pod.name for eviction in result.evictions)


def terminate(cluster, result):
    for name in evicted(result):
        cluster.terminate(name)


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("a", "b", "expected"),
    [
        ({}, {}, (4, 4)),
        ({"weight": 3}, {}, (6, 2)),
        ({}, {"priority": 1}, (0, 8)),
        ({"deserved": {NPU: 3}}, {"priority": 1}, (3, 5)),
        ({"capability": {NPU: 1}}, {}, (1, 7)),
        ({"capability": {"cpu": 2}}, {"capability": {"pods": 3}}, (2, 3)),
        ({"guarantee": {"resource": {NPU: 6}}}, {}, (7, 1)),
        ({"parent": "team"}, {"parent": "team", "weight": 2}, (2, 4)),
    ],
)
def test_queues_divide_a_contended_cluster(a, b, expected):
    cluster = cluster_of(1, a=a, b=b, team={"capability": {NPU: 6}})
    for index in range(8):
        cluster.add_job(f"a{index}", chips=1, queue="a")
        cluster.add_job(f"b{index}", chips=1, queue="b")

    placed = Counter(assignment.task.pod.name[0] for assignment in cluster.cycle().assignments)

    assert (placed["a"], placed["b"]) == expected
    assert not cluster.cycle().evictions


def test_a_queue_limit_admits_the_minimums_of_roles_first():
    cluster = cluster_of(1, a={"capability": {NPU: 4}})
    cluster.add_job("job", 8, chips=1, queue="a", minMember=4, minTaskMember={"t1": 2, "t2": 2})
    for index, pod in enumerate(cluster.pods.values()):
        pod["metadata"]["annotations"]["volcano.sh/task-spec"] = "t1" if index < 6 else "t2"

    assert Counter(item.task.role for item in cluster.cycle().assignments) == {"t1": 2, "t2": 2}


def test_a_pod_above_the_queue_limit_does_not_block_a_smaller_one_of_its_elastic_job():
    cluster = cluster_of(1, a={"capability": {NPU: 3}})
    cluster.add_job("job", 1, chips=4, queue="a")
    cluster.add_job("job", 2, chips=2, queue="a", **ELASTIC)

    assert [item.task.count for item in cluster.cycle().assignments] == [2]


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("name", "evictions"), [("a100", 1), ("gtx-1080-ti", 1), ("l40s", 1), ("hostdev", 0)]
)
def test_gpus_that_are_named_after_their_model_are_reclaimed(name, evictions):
    resource = f"nvidia.com/{name}"
    cluster = GangCluster("n", resource=resource)
    for queue in "ab":
        cluster.add_queue(queue, deserved={resource: 4})
    for job in ("a0", "a1"):
        cluster.add_job(job, chips=4, queue="a")
    cluster.cycle()
    cluster.add_job("b", chips=4, queue="b")

    assert len(cluster.cycle().evictions) == evictions


def test_idle_capacity_is_lent_but_a_guarantee_is_not():
    cluster = cluster_of(4, a={}, b={"deserved": {NPU: 16}, "guarantee": {"resource": {NPU: 8}}})
    cluster.add_job("job", 4, queue="a", **ELASTIC)

    waiting = cluster.cycle().waiting["default/job"]

    assert running(cluster, "job") == 3
    assert f"queue a is limited to 24 {NPU}" in waiting.message


@pytest.mark.parametrize(
    ("queue", "message"),
    [("typo", "not found"), ("loop", "form a cycle"), ("team", "child queues"), ("a", "not open")],
)
def test_an_unusable_queue_is_named(queue, message):
    cluster = cluster_of(1, team={}, a={"parent": "team"}, loop={"parent": "loop"})
    cluster.others["a"]["status"] = {"state": "Closed"}
    cluster.add_job("job", queue=queue)

    waiting = cluster.cycle().waiting["default/job"]

    assert waiting.reason is WaitReason.QUEUE
    assert message in waiting.message


@pytest.mark.exhaustive
def test_idle_nodes_and_victims_are_used_together():
    cluster = cluster_of(2)
    cluster.add_job("low")
    cluster.cycle()
    cluster.add_job("high", 2, spec=HIGH)
    cluster.add_job("late")

    first = cluster.cycle()
    cluster.cycle()

    assert (evicted(first), first.assignments) == (["low-0"], ())
    assert running(cluster, "high") == 2


@pytest.mark.exhaustive
@pytest.mark.parametrize(("size", "minimum"), [(4, 4), (2, 2), (4, 2)])
def test_victims_come_from_one_job(size, minimum):
    cluster = cluster_of(16)
    for job in range(4):
        cluster.add_job(f"j{job}", 4, minMember=minimum if job == 1 else 4)
        for rank in range(4):
            selector = {"kubernetes.io/hostname": f"n{4 * rank + job:02}"}
            cluster.pods[f"j{job}-{rank}"]["spec"]["nodeSelector"] = selector
    cluster.cycle()
    cluster.add_job("new", size, spec=HIGH)

    victims = Counter(eviction.job for eviction in cluster.cycle().evictions)

    assert list(victims.values()) == [size]
    assert size == 4 or "default/j1" in victims


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("low", "high"),
    [
        ({"spec": HIGH}, {}),
        ({"annotations": {"volcano.sh/preemptable": "false"}}, {}),
        ({}, {"size": 3}),
        ({}, {"spec": HIGH | {"preemptionPolicy": "Never"}}),
        ({}, {"spec": HIGH | {"nodeSelector": {"zone": "none"}}}),
        ({"queue": "fixed"}, {}),
        ({"queue": "other"}, {"size": 2}),
    ],
)
def test_nothing_is_evicted_unless_it_is_allowed_and_helps(low, high):
    cluster = cluster_of(2, fixed={"reclaimable": False}, other={})
    cluster.add_job("low", 2, **low)
    cluster.cycle()
    cluster.add_job("high", **{"spec": HIGH} | high)

    assert not cluster.cycle().evictions


def test_a_gang_is_spared_if_a_budget_allows_evicting_only_part_of_it():
    cluster = cluster_of(4)
    cluster.add_job("guarded", 2)
    cluster.add_job("other", 2, spec={"priority": 50})
    for rank in range(2):
        cluster.pods[f"guarded-{rank}"]["metadata"]["labels"] = {"app": "guarded"}
    cluster.others["budget"] = {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": {"name": "budget"},
        "spec": {"selector": {"matchLabels": {"app": "guarded"}}},
        "status": {"disruptionsAllowed": 1},
    }
    cluster.cycle()
    cluster.add_job("high", spec=HIGH)

    assert evicted(cluster.cycle()) == ["other-0", "other-1"]


def test_preemption_frees_the_limit_of_a_queue():
    cluster = cluster_of(2, default={"capability": {NPU: 8}})
    cluster.add_job("low")
    cluster.cycle()
    cluster.add_job("high", spec=HIGH)

    assert evicted(cluster.cycle()) == ["low-0"]


@pytest.mark.parametrize(
    ("chips", "expected"), [((0, 1, 2, 4, 5), [0, 1, 4, 5]), ((0, 1, 2, 4), [])]
)
def test_row_62_victims_free_whole_dies(chips, expected):
    cluster = cluster_of(0)
    cluster.add_node("a3", 16)
    for chip in range(16):
        spec = {"nodeName": "a3", "priority": 0 if chip in chips else 100}
        cluster.add_pod(f"p{chip}", 1, spec=spec, annotations={NPU: f"Ascend910-{chip}"})
    policy = {"huawei.com/schedule_policy": "chip2-node16"}
    cluster.add_job("high", chips=4, spec=HIGH, annotations=policy)

    assert evicted(cluster.cycle()) == [f"p{chip}" for chip in expected]


def test_reclaim_stops_at_the_fair_share():
    cluster = cluster_of(4, a={}, b={})
    for _ in range(4):
        cluster.add_job("a", 4, queue="a", **ELASTIC)
        result = cluster.cycle()
        cluster.add_job("b", 4, queue="b", **ELASTIC)

    assert (running(cluster, "a"), running(cluster, "b"), result.evictions) == (2, 2, [])


def test_freed_nodes_are_reserved_until_the_last_victim_has_left():
    cluster = cluster_of(2, urgent={"priority": 1, "reclaimable": False})
    cluster.add_job("low", 2)
    cluster.cycle()
    cluster.add_job("high", 2, spec=HIGH)
    terminate(cluster, cluster.decide())
    del cluster.pods["low-0"]
    cluster.add_job("thief", queue="urgent", spec={"preemptionPolicy": "Never"})

    result = cluster.cycle()
    del cluster.pods["low-1"]
    cluster.cycle()

    assert (result.assignments, result.evictions) == ((), [])
    assert "evicted pods of default/low" in result.waiting["default/high"].message
    assert running(cluster, "high") == 2


def test_a_reservation_is_traded_for_a_new_node():
    cluster = cluster_of(1)
    cluster.add_job("low")
    cluster.cycle()
    cluster.add_job("high", spec=HIGH)
    terminate(cluster, cluster.decide())
    cluster.add_node("new")

    cluster.cycle()

    assert cluster.nodes_of("high") == ["new"]


@pytest.mark.exhaustive
@pytest.mark.parametrize("terminates", [True, False])
def test_another_victim_is_chosen_after_the_timeout(terminates):
    cluster = cluster_of(2)
    cluster.add_job("low", 2, **ELASTIC)
    cluster.cycle()
    cluster.add_job("high", spec=HIGH)
    first = cluster.decide()
    if terminates:
        terminate(cluster, first)

    second = cluster.decide()
    cluster.now_s += cluster.config.reservation_s

    assert evicted(second) == ([] if terminates else ["low-1"])
    assert evicted(cluster.decide()) == ["low-0"]


@pytest.mark.exhaustive
@pytest.mark.parametrize("is_broken", [False, True])
def test_evictions_end_with_the_preemptor_unless_the_gang_is_broken(is_broken):
    cluster = cluster_of(2)
    cluster.add_job("low", 2)
    cluster.cycle()
    cluster.add_job("high", 2, spec=HIGH)
    cluster.decide()
    if is_broken:
        del cluster.pods["low-0"]
    cluster.decide()

    cluster.delete_pods("high")

    assert evicted(cluster.decide()) == ["low-1"] * is_broken


@pytest.mark.parametrize(("value", "victims"), [(1000, []), (10, ["train-0"])])
def test_the_priority_class_of_a_pod_group_protects_its_pods(value, victims):
    cluster = cluster_of(1)
    cluster.others["class"] = {
        "apiVersion": "scheduling.k8s.io/v1",
        "kind": "PriorityClass",
        "metadata": {"name": "training"},
        "value": value,
    }
    cluster.add_job("train", priorityClassName="training")
    cluster.cycle()
    cluster.add_job("high", spec=HIGH)

    assert evicted(cluster.cycle()) == victims


def test_an_evicted_gang_holds_its_nodes_until_the_hold_expires():
    cluster = cluster_of(3)
    cluster.config = replace(cluster.config, return_hold_s=60)
    cluster.add_job("gang", 3)
    cluster.cycle()
    cluster.add_job("high", spec=HIGH)
    cluster.cycle()
    cluster.add_job("gang", 3)
    cluster.add_job("small")
    cluster.add_job("urgent", spec=HIGH)

    held = cluster.cycle()
    cluster.now_s += 60
    expired = cluster.cycle()

    assert "reserved for the evicted job default/gang" in held.waiting["default/small"].message
    assert {assignment.job for assignment in held.assignments} == {"default/high", "default/urgent"}
    assert [assignment.job for assignment in expired.assignments] == ["default/small"]


def test_a_new_job_avoids_the_node_of_a_rank_that_was_scaled_in():
    cluster = cluster_of(3)
    cluster.add_job("serve", 2, **ELASTIC)
    cluster.cycle()
    del cluster.pods["serve-1"]
    cluster.add_job("new")

    cluster.cycle()

    assert cluster.nodes_of("new") == ["n02"]


def test_a_second_scheduler_starts_cold_and_evicts_no_more():
    cluster = cluster_of(2)
    cluster.add_job("low", 2, **ELASTIC)
    cluster.cycle()
    cluster.add_job("high", spec=HIGH)
    terminate(cluster, cluster.decide())

    cluster.scheduler = cluster_of(0).scheduler

    assert not cluster.scheduler.history.cache
    assert not cluster.decide().evictions


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("reason", "inference"),
    [(EvictionReason.PREEMPT, {"spec": HIGH}), (EvictionReason.RECLAIM, {"queue": "inference"})],
)
def test_three_tidal_cycles_move_no_rank(reason, inference):
    cluster = cluster_of(4, inference={"priority": 1})
    cluster.add_job("infer", 1, **ELASTIC, **inference)
    cluster.add_job("train", 3)
    cluster.cycle()
    original_nodes, peaks = cluster.nodes_of("train"), set()

    for _ in range(3):
        cluster.add_job("infer", 3, **ELASTIC, **inference)
        assert [eviction.reason for eviction in cluster.cycle().evictions] == [reason] * 3
        cluster.add_job("train", 3)
        cluster.cycle()
        peaks.add(tuple(cluster.nodes_of("infer")))
        del cluster.pods["infer-1"], cluster.pods["infer-2"]
        cluster.cycle()
        assert cluster.nodes_of("train") == original_nodes

    assert len(peaks) == 1
    assert None not in peaks.pop()


@pytest.mark.exhaustive
@pytest.mark.parametrize("seed", sampled(range(12)))
def test_random_workloads_settle_with_whole_gangs_and_distinct_chips(seed):
    rng, jobs = random.Random(seed), {}
    cluster = cluster_of(4, a={}, b={"weight": 2}, c={"capability": {NPU: 12}})
    for step in range(20):
        if step < 10:
            size = rng.randint(1, 3)
            jobs[f"j{step}"] = {
                "size": size,
                "minMember": rng.randint(1, size),
                "chips": rng.choice([2, 4, 8]),
                "queue": rng.choice("abc"),
                "spec": {"priority": rng.randrange(3)},
                "annotations": {"huawei.com/schedule_policy": "chip1-node8"},
            }
        for name, job in jobs.items():
            cluster.add_job(name, **job)

        result = cluster.cycle()

        assert max(cluster.chip_users().values(), default=1) == 1
        assert not any(0 < running(cluster, name) < job["minMember"] for name, job in jobs.items())
        assert (
            sum(running(cluster, n) * j["chips"] for n, j in jobs.items() if j["queue"] == "c")
            <= 12
        )
    assert cluster.chip_users()
    assert (result.assignments, result.evictions) == ((), [])


@pytest.mark.exhaustive
def test_a_displaced_gang_takes_the_last_ranks_of_the_gang_evicted_after_it():
    cluster = cluster_of(7)
    cluster.add_job("large", 5)
    cluster.add_job("small", 2)
    cluster.cycle()
    cluster.add_job("high", 2, spec=HIGH, **ELASTIC)
    cluster.cycle()
    cluster.add_job("high", 3, spec=HIGH, **ELASTIC)
    cluster.add_job("small", 2)

    cluster.cycle()
    cluster.cycle()

    assert sorted(cluster.nodes_of("small")) == ["n03", "n04"]


@pytest.mark.exhaustive
@pytest.mark.parametrize(("is_waiting", "node"), [(False, "n04"), (True, "n03")])
def test_a_new_job_leaves_a_displaced_gang_the_node_that_is_needed_last(is_waiting, node):
    cluster = cluster_of(5)
    cluster.add_job("gang", 3)
    for replicas in (1, 2):
        cluster.add_job("serve", replicas, **ELASTIC)
        cluster.cycle()
    cluster.delete_pods("gang")
    cluster.add_job("busy", 3)
    cluster.cycle()
    cluster.delete_pods("serve")
    if is_waiting:
        cluster.add_job("gang", 3)
    cluster.add_job("new")

    cluster.cycle()

    assert cluster.nodes_of("new") == [node]


def test_a_cheap_victim_in_another_pool_does_not_keep_a_preemptor_from_its_node():
    cluster, spec = cluster_of(0), {"nodeSelector": {"pool": "a"}}
    for index in range(4):
        cluster.add_node(f"a{index}", labels={"pool": "a"})
    cluster.add_node("b0")
    cluster.add_job("first", 2, spec=spec)
    cluster.add_job("second", 2, spec=spec)
    cluster.add_job("tiny", chips=1)
    cluster.cycle()
    cluster.scheduler.history.cache.restore(
        "high", {0: cluster.nodes_of("first")[0]}, last_seen_s=0
    )
    cluster.add_job("high", spec=HIGH | spec)

    assert evicted(cluster.cycle()) == ["first-0", "first-1"]


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("group", "owner", "evictions"),
    [
        ({"minMember": 1}, "Job", 1),
        ({"minMember": 2}, "Job", 2),
        ({"minMember": 1, "minResources": {NPU: 24}}, "Job", 3),
        ({"minMember": 2}, "StatefulSet", 4),
        ({"minMember": 1, "queue": "weighted"}, "Job", 1),
        ({"minMember": 1, "queue": "deserving"}, "Job", 3),
    ],
)
def test_an_elastic_job_evicts_only_for_its_minimum_or_its_quota(group, owner, evictions):
    cluster = cluster_of(4, weighted={}, deserving={"deserved": {NPU: 24}})
    for index in range(4):
        cluster.add_job(f"low{index}")
    cluster.cycle()
    cluster.add_job("job", 4, spec=HIGH, **group)
    for rank in range(4):
        reference = {"kind": owner, "name": "job", "uid": "job", "controller": True}
        cluster.pods[f"job-{rank}"]["metadata"]["ownerReferences"] = [reference]

    assert sum(len(cluster.cycle().evictions) for _ in range(4)) == evictions
    assert running(cluster, "job") == evictions
