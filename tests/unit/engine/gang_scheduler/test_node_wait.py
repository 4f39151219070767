"""A pod whose node an autoscaler has requested evicts nothing, for a bounded time."""

import pytest
from msgspec.structs import replace

from springtide.base.timestamps import format_timestamp
from springtide.model.npu import ASCEND_910
from tests.unit.engine.gang_scheduler.test_fair_share import HIGH, cluster_of, evicted

NOW_S = 10_000
TRIGGERED = "cluster-autoscaler", "TriggeredScaleUp", "pod triggered scale-up"
REFUSED = "cluster-autoscaler", "NotTriggerScaleUp", "pod didn't trigger scale-up"
CLAIMED = "karpenter", "Nominated", "Pod should schedule on: nodeclaim/gpu-x"
EXISTING = "karpenter", "Nominated", "Pod should schedule on: nodeclaim/gpu-x, node/n00"
NO_CLAIM = "karpenter", "FailedScheduling", "Failed to schedule pod"
OWN = "volcano", "FailedScheduling", "NotEnoughResources"


def full_cluster():
    cluster = cluster_of(2)
    cluster.add_job("a")
    cluster.add_job("b")
    cluster.cycle()
    cluster.now_s = NOW_S - 1
    return cluster


def add_event(cluster, pod, event, age_s):
    name, uid = f"{pod}.{len(cluster.others)}", cluster.pods[pod]["metadata"]["uid"]
    cluster.others[name] = {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": name, "namespace": "default"},
        "involvedObject": {"kind": "Pod", "namespace": "default", "name": pod, "uid": uid},
        "source": {"component": event[0]},
        "reason": event[1],
        "message": f"{event[2]} ({age_s})",
        "lastTimestamp": format_timestamp(NOW_S - age_s),
    }


@pytest.mark.parametrize(
    ("events", "evicts"),
    [
        ([], True),
        ([(TRIGGERED, 899), (OWN, 5)], False),
        ([(TRIGGERED, 900), (TRIGGERED, 5)], True),
        ([(TRIGGERED, 60), (REFUSED, 5)], True),
        ([(REFUSED, 60), (TRIGGERED, 5)], False),
        ([(CLAIMED, 60), (EXISTING, 5)], False),
        ([(CLAIMED, 60), (NO_CLAIM, 5)], True),
        ([(EXISTING, 5)], True),
    ],
)
def test_the_last_answer_of_an_autoscaler_decides(events, evicts):
    cluster = full_cluster()
    cluster.add_job("high", spec=HIGH)
    for event, age_s in events:
        add_event(cluster, "high-0", event, age_s)

    assert len(evicted(cluster.decide())) == evicts


@pytest.mark.parametrize(("minimum", "nominated"), [(2, ["high-0", "high-1"]), (1, ["high-1"])])
def test_a_refused_pod_evicts_for_itself_or_for_its_whole_gang(minimum, nominated):
    cluster = full_cluster()
    cluster.add_job("high", 2, spec=HIGH, minMember=minimum)
    add_event(cluster, "high-0", TRIGGERED, 9)
    add_event(cluster, "high-1", REFUSED, 5)

    result = cluster.decide()

    assert len(result.evictions) == minimum
    assert result.nominations.keys() == {cluster.pods[n]["metadata"]["uid"] for n in nominated}


@pytest.mark.parametrize(("age_s", "evicts"), [(59, False), (60, True)])
def test_a_new_leader_counts_the_delay_from_the_condition(age_s, evicts):
    cluster = full_cluster()
    cluster.config = replace(cluster.config, eviction_delay_s=60)
    cluster.add_job("high", spec=HIGH)
    condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
    condition["lastTransitionTime"] = format_timestamp(NOW_S - age_s)
    cluster.pods["high-0"]["status"]["conditions"] = [condition]

    assert len(evicted(cluster.decide())) == evicts


def test_a_job_at_the_limit_of_its_queue_does_not_wait_for_a_node():
    cluster = full_cluster()
    cluster.config = replace(cluster.config, eviction_delay_s=60)
    cluster.add_queue("default", capability={ASCEND_910: 16})
    cluster.add_job("high", spec=HIGH)

    assert len(evicted(cluster.decide())) == 1
