"""Reclaim on clusters with devices that the claimant cannot use."""

import pytest

from springtide.model.npu import ASCEND_910 as NPU
from tests.unit.engine.gang_scheduler.test_fair_share import ELASTIC, cluster_of, evicted, running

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
