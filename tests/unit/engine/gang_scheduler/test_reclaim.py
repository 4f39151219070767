"""Which queues lose pods to a reclaim, also where the claimant cannot use every device."""

import pytest

from springtide.model.npu import ASCEND_910 as NPU
from tests.unit.engine.gang_scheduler.test_fair_share import (
    ELASTIC,
    HIGH,
    cluster_of,
    evicted,
    running,
    terminate,
)

FAST = {"nodeSelector": {"pool": "fast"}}
SLOW = {"nodeSelector": {"pool": "slow"}}
CLAIMS = [{"deserved": {NPU: 8}}, {"guarantee": {"resource": {NPU: 8}}}, {}, {"priority": 1}]


def mixed(fast, slow, **queues):
    cluster = cluster_of(0, **queues)
    for pool, size in (("fast", fast), ("slow", slow)):
        for index in range(size):
            cluster.add_node(f"{pool}{index}", labels={"pool": pool})
    return cluster


def settle(cluster, jobs, cycles=8):
    """Recreate evicted pods, and return the number of evictions."""
    count = 0
    for _ in range(cycles):
        for name, job in jobs.items():
            cluster.add_job(name, **job)
        count += len(cluster.cycle().evictions)
    return count


@pytest.mark.exhaustive
@pytest.mark.parametrize("claim", CLAIMS)
def test_an_idle_pool_does_not_stop_reclaim(claim):
    cluster = mixed(2, 2, serve=claim, train={})
    jobs = {"train": {"size": 2, "queue": "train", "spec": FAST}}
    settle(cluster, jobs, 1)

    evictions = settle(cluster, jobs | {"chat": {"queue": "serve", "spec": FAST}})

    assert (evictions, running(cluster, "chat")) == (2, 1)


@pytest.mark.exhaustive
@pytest.mark.parametrize("claim", CLAIMS)
def test_idle_devices_on_half_used_nodes_do_not_stop_reclaim(claim):
    cluster = cluster_of(4, serve=claim, train={})
    policy = {"huawei.com/schedule_policy": "chip1-node8"}
    jobs = {"train": {"size": 4, "chips": 5, "queue": "train", "annotations": policy, **ELASTIC}}
    settle(cluster, jobs, 1)

    evictions = settle(cluster, jobs | {"chat": {"queue": "serve"}})

    assert (evictions, running(cluster, "chat")) == (1, 1)


@pytest.mark.exhaustive
def test_a_queue_within_its_quota_reclaims_cpu_from_a_job_without_devices():
    cluster = cluster_of(1, serve={"deserved": {NPU: 8}}, train={})
    jobs = {"etl": {"chips": {"cpu": 192}, "queue": "train"}}
    settle(cluster, jobs, 1)

    evictions = settle(cluster, jobs | {"chat": {"queue": "serve"}})

    assert (evictions, running(cluster, "chat")) == (1, 1)


@pytest.mark.exhaustive
def test_a_pool_is_divided_by_weight_whatever_the_queues_use_elsewhere():
    cluster = mixed(4, 4, a={}, b={})
    jobs = {
        "old": {"size": 4, "queue": "a", "spec": SLOW},
        "b": {"size": 4, "queue": "b", "spec": FAST, **ELASTIC},
    }
    settle(cluster, jobs, 1)

    evictions = settle(cluster, jobs | {"a": {"size": 4, "queue": "a", "spec": FAST, **ELASTIC}})

    assert (evictions, running(cluster, "a"), running(cluster, "b")) == (2, 2, 2)


def test_a_queue_within_its_quota_keeps_a_whole_pool():
    cluster = mixed(2, 2, a={"deserved": {NPU: 16}}, b={"deserved": {NPU: 16}})
    cluster.add_job("a", 2, queue="a", spec=FAST, **ELASTIC)
    cluster.cycle()
    cluster.add_job("b", queue="b", spec=FAST)

    assert not evicted(cluster.cycle())


def test_queues_with_nested_pools_do_not_take_turns_evicting():
    cluster = mixed(2, 4, a={}, b={})
    jobs = {"old": {"size": 4, "queue": "a", "spec": SLOW}}
    jobs["old"]["annotations"] = {"volcano.sh/preemptable": "false"}
    jobs["b"] = {"size": 2, "queue": "b", **ELASTIC}
    settle(cluster, jobs, 1)

    assert settle(cluster, jobs | {"a": {"queue": "a", "spec": FAST}}) == 0


def test_two_borrowers_together_leave_a_guarantee_free():
    cluster = cluster_of(4, a={}, b={}, idle={"guarantee": {"resource": {NPU: 16}}})
    for name in "ab":
        cluster.add_job(name, 4, queue=name, **ELASTIC)

    cluster.cycle()
    waiting = cluster.cycle().waiting

    assert running(cluster, "a") + running(cluster, "b") == 2
    assert "guarantee" in waiting["default/b"].message


def with_notebook():
    """Queue `a` deserves 4 chips, and runs a notebook with 2 on the only fast node."""
    cluster = mixed(1, 1, a={"deserved": {NPU: 4}}, b={"deserved": {NPU: 8}})
    cluster.add_job("notebook", chips=2, queue="a", spec=FAST | {"priority": 10})
    cluster.cycle()
    return cluster


@pytest.mark.parametrize("pods", [1, 6], ids=["leader only", "with workers"])
def test_min_resources_do_not_expose_a_job_within_the_quota(pods):
    cluster = with_notebook()
    cluster.add_job("staged", pods, 1, queue="a", spec=FAST, minResources={NPU: 6}, **ELASTIC)
    cluster.cycle()
    cluster.add_job("train", queue="b", spec=FAST)

    assert not evicted(cluster.cycle())


def test_a_placement_stays_once_a_victim_has_freed_the_borrowed_min_resources():
    cluster = mixed(1, 1, a={"deserved": {NPU: 4}, "priority": 1}, b={"deserved": {NPU: 8}})
    cluster.add_job("staged", chips=1, queue="a", spec=FAST, minResources={NPU: 6})
    cluster.add_job("notebook", chips=2, queue="a", spec=FAST | {"priority": 10})
    cluster.add_job("train", queue="b", spec=FAST)

    cluster.cycle()

    assert running(cluster, "notebook") == 1


@pytest.mark.parametrize("leader", [1, {"cpu": 1}])
def test_a_leader_within_the_quota_stays_but_loses_its_borrowed_min_resources(leader):
    cluster = cluster_of(2, a={"deserved": {NPU: 4}}, b={"deserved": {NPU: 8}})
    jobs = {"staged": {"chips": leader, "queue": "a", "minResources": {NPU: 16}}}
    settle(cluster, jobs, 1)

    evictions = settle(cluster, jobs | {"train": {"queue": "b"}}, 3)

    assert (evictions, running(cluster, "staged"), running(cluster, "train")) == (0, 1, 1)


@pytest.mark.parametrize("leader", [1, {"cpu": 1}])
def test_min_resources_within_the_quota_are_not_reclaimed(leader):
    cluster = mixed(1, 1, a={"deserved": {NPU: 8}}, b={"deserved": {NPU: 8}})
    jobs = {"staged": {"chips": leader, "queue": "a", "spec": FAST, "minResources": {NPU: 8}}}
    settle(cluster, jobs, 1)

    evictions = settle(cluster, jobs | {"train": {"queue": "b", "spec": FAST}}, 3)

    assert (evictions, running(cluster, "staged"), running(cluster, "train")) == (0, 1, 0)


def test_a_leader_above_the_quota_is_evicted():
    cluster = cluster_of(2, a={"deserved": {NPU: 4}}, b={"deserved": {NPU: 8}})
    cluster.add_job("staged", queue="a", minResources={NPU: 16})
    cluster.cycle()
    cluster.add_job("train", queue="b")

    assert evicted(cluster.cycle()) == ["staged-0"]


def test_a_running_pod_is_reclaimed_only_after_the_bind_that_exceeds_the_quota():
    cluster = with_notebook()
    cluster.add_job("large", queue="a", spec=SLOW)
    cluster.add_job("train", queue="b", spec=FAST)

    first, second = cluster.cycle(), cluster.cycle()

    assert (evicted(first), evicted(second)) == ([], ["notebook-0"])


def test_a_reservation_does_not_expose_a_job_within_the_quota():
    cluster = with_notebook()
    cluster.add_job("low", chips=2, queue="a", spec=SLOW)
    cluster.cycle()
    cluster.add_job("large", queue="a", spec=SLOW | HIGH)
    terminate(cluster, cluster.decide())
    cluster.add_job("train", queue="b", spec=FAST)

    assert not evicted(cluster.decide())


def test_a_gang_above_the_guarantee_is_evicted_whole():
    cluster = cluster_of(3, a={"guarantee": {"resource": {NPU: 8}}}, b={"deserved": {NPU: 16}})
    cluster.add_job("gang", 2, queue="a")
    cluster.cycle()
    cluster.add_job("train", 2, queue="b")

    assert evicted(cluster.cycle()) == ["gang-0", "gang-1"]


def test_reclaimed_min_resources_serve_a_second_job_without_an_eviction():
    cluster = cluster_of(4, a={"deserved": {NPU: 4}}, b={"deserved": {NPU: 24}})
    cluster.add_job("staged", chips=1, queue="a", minResources={NPU: 24})
    cluster.add_job("bystander", queue="b")
    cluster.cycle()
    cluster.add_job("first", queue="b", spec=HIGH)
    cluster.add_job("second", queue="b", spec=HIGH)

    assert not evicted(cluster.cycle())
    cluster.cycle()
    assert (running(cluster, "first"), running(cluster, "second")) == (1, 1)


def test_the_pods_of_a_child_queue_expose_a_job_that_runs_in_its_parent():
    cluster = cluster_of(2, team={"deserved": {NPU: 8}}, b={"deserved": {NPU: 8}})
    cluster.add_job("old", queue="team")
    cluster.cycle()
    cluster.add_queue("child", parent="team", deserved={NPU: 8})
    cluster.add_job("new", queue="child")
    cluster.cycle()
    cluster.add_job("train", queue="b")

    assert evicted(cluster.cycle()) == ["old-0"]
