"""Which pods restart after a fault, and where their replacements go."""

import json

import pytest

from springtide.engine.gang_scheduler.faults import JOB_RESTART_CYCLES
from springtide.engine.gang_scheduler.history import History
from springtide.model.gang_job import MissReason, WaitReason
from tests.support.harness.gang_cluster import GangCluster

GRACE = {"fault-scheduling": "grace"}
POD_LEVEL = GRACE | {"pod-rescheduling": "on"}


def running(labels, **config):
    cluster = GangCluster("n0", "n1", "n2", **config)
    cluster.add_job("j", 3, labels=labels)
    cluster.cycle()
    return cluster


def ranks(result):
    return [eviction.task.rank for eviction in result.evictions]


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("labels", "node", "evicted"),
    [
        ({}, "n1", []),
        (GRACE, "n1", [0, 2, 1]),
        (GRACE | {"elastic-scheduling": "on"}, "n1", []),
        (GRACE | {"process-recover-enable": "on"}, "n1", [1]),
        (POD_LEVEL, "n1", [1]),
        (POD_LEVEL, "n0", [1, 2, 0]),
        (GRACE | {"ome.io/inferenceservice": "x"}, "n0", [0]),
    ],
)
def test_labels_select_the_pods_that_restart_and_faulty_ones_go_last(labels, node, evicted):
    cluster = running(labels)
    cluster.set_health(node, unhealthy=[3])

    assert ranks(cluster.cycle()) == evicted


def test_faults_of_unused_chips_and_of_links_restart_nothing():
    cluster = GangCluster("n")
    cluster.add_job("j", 2, chips=2, labels=GRACE)
    cluster.cycle()
    cluster.set_health("n", unhealthy=[7], network_unhealthy=[0])

    assert not cluster.cycle().evictions


@pytest.mark.parametrize(
    ("strategy", "forced"),
    [("ignore", []), ("hotSwitch", []), ("graceExit", [False]), ("forceExit", [True])],
)
def test_the_subhealth_strategy_decides_about_degraded_nodes(strategy, forced):
    cluster = running(POD_LEVEL | {"subHealthyStrategy": strategy})
    cluster.set_health("n1", switch="SubHealthy")

    assert [eviction.is_forced for eviction in cluster.cycle().evictions] == forced


def test_an_eviction_is_repeated_until_it_starts_and_forced_after_the_grace_period():
    cluster = running(POD_LEVEL, grace_s=60)
    cluster.nodes["n1"]["status"]["conditions"] = [{"type": "Ready", "status": "Unknown"}]

    assert ranks(cluster.decide()) == ranks(cluster.decide()) == [1]
    cluster.pods["j-1"]["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    assert not cluster.decide().evictions
    cluster.now_s += 60
    assert [eviction.is_forced for eviction in cluster.decide().evictions] == [True]


def test_failed_pods_restart_until_the_retries_are_used_up():
    labels = GRACE | {"fault-retry-times": "2"}
    cluster, restarted = running(labels), []

    for _ in range(3):
        cluster.pods["j-1"]["status"]["phase"] = "Failed"
        restarted.append(len(cluster.cycle().evictions))
        cluster.add_job("j", 3, labels=labels)
        cluster.cycle()

    assert restarted == [3, 3, 0]


@pytest.mark.parametrize(("spares", "expected"), [(["x"], "x"), ([], "n1")])
def test_a_faulty_rank_uses_its_recovered_node_only_as_a_last_resort(spares, expected):
    cluster = running(GRACE)
    cluster.set_health("n1", unhealthy=[3])
    cluster.cycle()
    cluster.add_node("n1", images=["j:1"])
    for name in spares:
        cluster.add_node(name)
    cluster.add_job("j", 3, labels=GRACE)

    result = cluster.cycle()

    assert cluster.nodes_of("j") == ["n0", expected, "n2"]
    assert [assignment.miss for assignment in result.assignments if assignment.miss] == [
        MissReason.FAULT
    ] * len(spares)


def test_a_recovered_rank_returns_to_its_new_node():
    cluster = running(POD_LEVEL)
    del cluster.nodes["n1"]
    cluster.add_node("x")
    for _ in range(3):
        cluster.cycle()
        cluster.add_job("j", 3, labels=POD_LEVEL)
    cluster.add_node("a")
    cluster.delete_pods("j")
    cluster.add_job("j", 3, labels=POD_LEVEL)

    cluster.cycle()

    assert cluster.nodes_of("j") == ["n0", "x", "n2"]


@pytest.mark.exhaustive
def test_a_replacement_without_a_node_restarts_the_job():
    cluster = running(POD_LEVEL)
    cluster.set_health("n1", switch="UnHealthy")
    cluster.cycle()
    cluster.add_job("j", 3, labels=POD_LEVEL)

    *early, last = [cluster.cycle() for _ in range(JOB_RESTART_CYCLES)]

    assert not any(result.evictions for result in early)
    assert ranks(last) == [0, 2, 1]
    assert last.evictions[-1].is_forced
    assert last.waiting["default/j"].reason is WaitReason.RESTARTING


@pytest.mark.exhaustive
def test_a_burst_of_cycles_does_not_escalate():
    cluster = running(POD_LEVEL)
    cluster.set_health("n1", switch="UnHealthy")
    cluster.cycle()
    cluster.add_job("j", 3, labels=POD_LEVEL)

    for _ in range(2 * JOB_RESTART_CYCLES):
        cluster.now_s -= 0.9
        assert not cluster.cycle().evictions


def test_a_node_that_was_never_seen_is_no_fault():
    cluster = running(GRACE)
    cluster.scheduler.history = History()
    del cluster.nodes["n1"]

    assert not cluster.cycle().evictions
    assert not cluster.cycle().evictions


def report_at(seconds):
    lists = {"huawei.com/Ascend910-Unhealthy": "Ascend910-0"}
    return {
        "DeviceInfoCfg": json.dumps({"DeviceInfo": {"DeviceList": lists, "UpdateTime": seconds}})
    }


@pytest.mark.parametrize(
    ("data", "evicted"),
    [({}, []), ({"DeviceInfoCfg": "{"}, []), (report_at(59), []), (report_at(60), [1])],
)
def test_only_a_readable_report_from_the_pods_lifetime_evicts(data, evicted):
    cluster = running(POD_LEVEL)
    cluster.pods["j-1"]["status"]["startTime"] = "1970-01-01T00:01:00Z"
    cluster.others["mindx-dl-deviceinfo-n1"]["data"] = data

    assert ranks(cluster.cycle()) == evicted


def test_external_recovery_only_reports_the_fault():
    cluster = running({"fault-scheduling": "external-force"})
    cluster.set_health("n1", unhealthy=[0])

    result = cluster.cycle()

    assert [(task.rank, fault) for task, fault in result.external_faults] == [(1, "CardUnhealthy")]
    assert not result.evictions
