"""A node that is on its way is waited for, and a scale-up that has failed is a wait with its cause."""

import json

import pytest

from springtide.base.timestamps import parse_timestamp
from tests.support.builders.queued_jobs import (
    GPU,
    api_object,
    batch_job,
    gpu_node,
    gpu_pool,
    pod_spec,
)
from tests.support.builders.statuses import at, stored_pod, warning
from tests.support.harness.reports import Reports

POOL = "karpenter.sh/nodepool"
TYPE = "node.kubernetes.io/instance-type"
PENDING = stored_pod("train")
BUSY = stored_pod("etl", node="a")


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


def node(name, minutes=-600, *, ready="True", gpus=True, taint="", **labels):
    result = gpu_node(name, **{POOL: "gpu"}, **labels)
    result["metadata"]["creationTimestamp"] = at(minutes)
    result["status"]["conditions"] = [{"type": "Ready", "status": ready}]
    result["spec"]["taints"] = [{"key": taint, "effect": "NoSchedule"}] if taint else []
    if not gpus:
        del result["status"]["capacity"][GPU]
    return result


def claim(name, minutes=1, *, node_name="", **conditions):
    """Return a NodeClaim. A condition is true, or else unknown for the given reason."""
    entries = [
        {"type": key, "status": "True"}
        if value is True
        else {"type": key, "status": "Unknown", "reason": value}
        for key, value in conditions.items()
    ]
    status = {"conditions": entries, "nodeName": node_name}
    labels = {POOL: "gpu", "pool": "gpu"}
    return api_object(
        "karpenter.sh/v1",
        "NodeClaim",
        name,
        None,
        status,
        labels=labels,
        creationTimestamp=at(minutes),
    )


def autoscaler(scale_up, target=1, *, minutes=1, **fields):
    health = {"cloudProviderTarget": target, "minSize": 0, "maxSize": 4}
    status = {
        "autoscalerStatus": "Running",
        "clusterWide": {"health": {"lastProbeTime": at(minutes)}},
        "nodeGroups": [{"name": "gpu", "health": health, "scaleUp": scale_up}],
    }
    config_map = api_object("v1", "ConfigMap", "cluster-autoscaler-status", namespace="kube-system")
    return config_map | {"data": {"status": json.dumps(status | fields)}}


CLUSTER = [node("a"), BUSY, gpu_pool(4)]
BACKOFF = {
    "status": "Backoff",
    "backoffInfo": {"errorCode": "STOCKOUT", "errorMessage": "none left"},
}
LAUNCHED = claim("gpu-x7k2p", Launched=True, Registered="NodeNotFound")
UPCOMING = {
    "not ready": (node("b", 1, ready="False", taint="node.kubernetes.io/not-ready"), "b"),
    "no devices yet": (node("b", 1, gpus=False), "b"),
    "startup taint": (node("b", 1, taint="node.cilium.io/agent-not-ready"), "b"),
    "launched claim": (LAUNCHED, "gpu-x7k2p"),
    "raised target": (autoscaler({"status": "InProgress"}, 2), ""),
}


def added(report):
    return sum(group["sizeAfter"] - group["sizeBefore"] for group in report["groups"])


@pytest.mark.parametrize(("evidence", "name"), UPCOMING.values(), ids=UPCOMING)
def test_an_upcoming_node_is_waited_for(reports, evidence, name):
    objects = [*CLUSTER, evidence, batch_job("train", 1)]

    code, plan = reports.json("plan", objects)
    job = reports.job(objects)

    assert (code, added(plan)) == (0, 0)
    assert [item["name"] for item in plan["groups"][0]["upcoming"]] == [name]
    assert (job["verdict"], job["scaleUp"]) == ("StartsAfterScaleUp", [])
    assert "starting" in job["answer"]


@pytest.mark.parametrize(("gpus", "count"), [(8, 1), (0, 0)])
def test_a_new_node_whose_devices_are_taken_is_no_longer_upcoming(reports, gpus, count):
    new = node("b", 1)
    new["spec"]["taints"] = [{"key": "node.kubernetes.io/not-ready", "effect": "NoExecute"}]
    objects = [*CLUSTER, new, stored_pod("first", gpus, node="b"), batch_job("train", 1)]

    assert added(reports.json("plan", objects)[1]) == count


@pytest.mark.exhaustive
@pytest.mark.parametrize("options", [(), ("--optimize", "cost")])
@pytest.mark.parametrize("evidence", [entry[0] for entry in UPCOMING.values()], ids=UPCOMING)
def test_only_the_nodes_beyond_an_upcoming_one_are_added(reports, evidence, options):
    pool = gpu_pool(4)
    pool["groups"][0]["price"] = 10
    objects = [node("a"), BUSY, pool, evidence, batch_job("train", 3)]

    _, plan = reports.json("plan", objects, *options)

    assert (added(plan), len(plan["groups"][0]["nodes"])) == (2, 2)
    assert reports.job(objects)["scaleUp"] == [{"group": "gpu", "nodes": 2}]


@pytest.mark.parametrize(
    "evidence",
    [
        node("b", -20, gpus=False),
        node("b", 1, gpus=False, taint="karpenter.sh/disrupted"),
        claim("gpu-x7k2p", -20, Launched=True, Registered="NodeNotFound"),
        claim("gpu-x7k2p", Launched="AwaitingReconciliation"),
        autoscaler({"status": "InProgress"}, 2, minutes=-60),
        autoscaler({"status": "NoActivity"}, 2),
    ],
)
def test_a_node_that_is_overdue_or_leaving_is_not_waited_for(reports, evidence):
    assert added(reports.json("plan", [*CLUSTER, PENDING, evidence])[1]) == 1


def test_a_pod_is_told_to_wait_for_the_last_node_that_its_group_may_have(reports):
    objects = [node("a"), BUSY, gpu_pool(2), node("b", 1, gpus=False), PENDING]

    (entry,) = reports.json("why", objects, "default/train")[1]["pods"]

    assert "wait for node b" in entry["changes"][0]["text"]


def test_a_claim_and_its_node_count_once(reports):
    registered = claim(
        "gpu-x7k2p", node_name="b", Launched=True, Initialized="ResourceNotRegistered"
    )
    objects = [*CLUSTER, node("b", 1, gpus=False), registered, batch_job("train", 2)]

    assert added(reports.json("plan", objects)[1]) == 1


@pytest.mark.parametrize("ready", ["True", "False"])
def test_the_first_node_of_a_pool_gets_the_devices_of_its_instance_type(reports, ready):
    system = api_object("v1", "Node", "system", creationTimestamp=at(-600))
    first = node("b", 1, ready=ready, gpus=False, **{TYPE: "p4d.24xlarge"})

    code, plan = reports.json("plan", [system, first, PENDING])

    assert (code, added(plan), plan["problems"]) == (0, 0, [])


def test_karpenter_launches_no_node_in_place_of_one_that_is_stuck(reports):
    stuck = claim(
        "gpu-x7k2p", -60, node_name="b", Launched=True, Initialized="ResourceNotRegistered"
    )

    code, plan = reports.json("plan", [*CLUSTER, PENDING, node("b", -59, gpus=False), stuck])

    assert (code, added(plan)) == (1, 0)
    assert "ResourceNotRegistered" in plan["problems"][0]["message"]


REFUSED = claim("gpu-n5vf5", Launched="Unauthorized")
STOCK_OUT = warning(REFUSED, "InsufficientCapacityError", "NodeClaim gpu-n5vf5 event: no p5 left")
UNHEALTHY = {"type": "NodeRegistrationHealthy", "status": "False", "reason": "RegistrationFailed"}
STORED_BACKOFF = {"gpu": {"until": parse_timestamp(at(7)), "seconds": 600, "errorCode": "Denied"}}
FAILURES = {
    "launch": (REFUSED, "Unauthorized"),
    "stock-out": (STOCK_OUT, "no p5 left"),
    "registration": (
        api_object("karpenter.sh/v1", "NodePool", "gpu", None, {"conditions": [UNHEALTHY]}),
        "RegistrationFailed",
    ),
    "backoff": (autoscaler(BACKOFF), "none left"),
    "retry time": (autoscaler(BACKOFF, backoffs=STORED_BACKOFF), "6 min"),
    "event": (warning(PENDING, "FailedScaleUp", "GCE quota exceeded"), "GCE quota exceeded"),
}


@pytest.mark.parametrize(("evidence", "fact"), FAILURES.values(), ids=FAILURES)
def test_a_failed_scale_up_is_a_wait_with_its_cause(reports, evidence, fact):
    objects = [*CLUSTER, PENDING, evidence]
    job = api_object("batch/v1", "Job", "train", batch_job("train", 1)["spec"], uid="uid-train")
    owned = [*CLUSTER, job, stored_pod("train", owner="train"), evidence]

    verdict = reports.job(owned, "job/default/train")

    assert verdict["verdict"] == "WaitsForNodes"
    assert fact in verdict["answer"]
    assert reports.json("plan", objects)[0] == 1


def test_a_backoff_of_an_empty_pool_is_not_never(reports):
    group = {"name": "gpu", "maxSize": 2, "instanceType": "p4d.24xlarge"}
    objects = [
        api_object("v1", "Node", "system"),
        gpu_pool(0) | {"groups": [group]},
        autoscaler(BACKOFF, 0),
    ]
    _, anonymized = reports.json("snapshot", objects, "--anonymize")

    for cluster in (objects, anonymized["items"]):
        assert reports.job([*cluster, batch_job("train", 2)])["verdict"] == "WaitsForNodes"
        assert reports.job([*cluster, batch_job("train", 3)])["verdict"] == "Never"
    assert "none left" not in json.dumps(anonymized)


@pytest.mark.parametrize("failure", [REFUSED, STOCK_OUT])
def test_a_later_launch_ends_a_failure(reports, failure):
    later = claim("gpu-b2c3d", 2, node_name="a", Launched=True)

    assert reports.json("plan", [*CLUSTER, PENDING, failure, later])[0] == 0


def test_karpenters_refusal_contradicts_a_scale_up(reports):
    event = warning(PENDING, "FailedScheduling", "label has no known values", component="karpenter")

    code, plan = reports.json("plan", [*CLUSTER, PENDING, event])

    assert code == 1
    assert "no known values" in plan["problems"][0]["message"]


@pytest.mark.parametrize(("minutes", "fact"), [(0, "starting"), (-60, "ResourceNotRegistered")])
def test_the_answer_tells_a_starting_node_from_a_stuck_one(reports, minutes, fact):
    awaited = claim(
        "gpu-x7k2p", minutes, node_name="b", Launched=True, Initialized="ResourceNotRegistered"
    )
    objects = [*CLUSTER, node("b", minutes, gpus=False), awaited]

    (entry,) = reports.json("why", [*objects, PENDING], "default/train")[1]["pods"]
    job = reports.job(
        [*objects, stored_pod("clock", 0, node="a", phase="Pending"), batch_job("train", 1)]
    )

    for answer in (entry["answer"], job["answer"]):
        assert answer.startswith("It is stuck: Karpenter" if minutes else "It waits for node b")
        assert fact in answer
    assert ("Repair or delete node b" in entry["remedy"]) == (minutes < 0)


@pytest.mark.parametrize(("minutes", "code"), [(1, 1), (-20, 0)])
def test_a_recent_refusal_that_is_a_normal_event_contradicts_a_scale_up(reports, minutes, code):
    event = warning(PENDING, "NotTriggerScaleUp", "max total nodes reached", minutes=minutes)

    assert reports.json("plan", [*CLUSTER, PENDING, event | {"type": "Normal"}])[0] == code


@pytest.mark.parametrize("component", ["karpenter", "eks-auto-mode/compute"])
def test_a_second_schedulers_event_does_not_replace_karpenters(reports, component):
    refusal = warning(PENDING, "FailedScheduling", "exceeds limits", component=component)
    later = warning(PENDING, "FailedScheduling", "0/1 nodes", minutes=2, component="my-scheduler")

    code, plan = reports.json("plan", [*CLUSTER, PENDING, refusal, later])

    assert (code, "exceeds limits" in plan["problems"][0]["message"]) == (1, True)


def unlabelled(value):
    del value["metadata"]["labels"][POOL]
    return value


UNHEALTHY_CLUSTER = {"health": {"status": "Unhealthy", "lastProbeTime": at(1)}}


@pytest.mark.parametrize(
    ("status", "priority", "fact"),
    [
        (autoscaler({}, minutes=-180), 0, "its status is 3 hours old"),
        (autoscaler({}, clusterWide=UNHEALTHY_CLUSTER), 0, "Unhealthy"),
        (autoscaler({}), -11, "priority below -10"),
    ],
)
def test_an_autoscaler_that_will_not_act_fails_a_manifest_too(reports, status, priority, fact):
    job = batch_job("train", 1, priority=priority, preemptionPolicy="Never")
    objects = [unlabelled(node("a")), BUSY, gpu_pool(4), status, job]

    code, why = reports.json("why", objects, "--allow-waiting", "--allow-incomplete")

    assert (code, reports.json("plan", objects)[0]) == (1, 1)
    assert fact in why["jobs"][0]["answer"]


def refusal(minutes):
    event = warning(PENDING, "NotTriggerScaleUp", "max total nodes reached", minutes=minutes)
    return event | {"type": "Normal"}


def uninitialized(minutes):
    state = {"Launched": True, "Initialized": "ResourceNotRegistered"}
    return [node("b", minutes, gpus=False), claim("gpu-x7k2p", minutes, node_name="b", **state)]


WAITS, BUYS, FAILS, BUYS_IN_DOUBT = (0, 0), (0, 1), (1, 0), (1, 1)
# The minutes for which evidence counts, and plan's exit code and new nodes before and after that.
LIMITS = {
    "new node": (15, lambda minutes: [node("b", minutes, gpus=False)], WAITS, BUYS),
    "launched claim": (
        15,
        lambda minutes: [claim("gpu-x7k2p", minutes, Launched=True, Registered="NodeNotFound")],
        WAITS,
        BUYS,
    ),
    "registered claim": (15, uninitialized, WAITS, FAILS),
    "stock-out": (3, lambda minutes: [STOCK_OUT | {"lastTimestamp": at(minutes)}], FAILS, BUYS),
    "refusal": (10, lambda minutes: [refusal(minutes)], BUYS_IN_DOUBT, BUYS),
    "raised target": (
        5,
        lambda minutes: [autoscaler({"status": "InProgress"}, 2, minutes=minutes)],
        WAITS,
        BUYS,
    ),
}


def at_noon(value):
    value["status"]["conditions"][0]["lastHeartbeatTime"] = at(0)
    return value


@pytest.mark.parametrize(("minutes", "build", "before", "after"), LIMITS.values(), ids=LIMITS)
def test_evidence_of_a_scale_up_counts_until_its_limit(reports, minutes, build, before, after):
    pending = PENDING | {"metadata": PENDING["metadata"] | {"creationTimestamp": at(-60)}}
    cluster = [at_noon(node("a")), BUSY, gpu_pool(4), pending]

    for seconds, expected in ((1, before), (-1, after)):
        code, plan = reports.json("plan", [*cluster, *build(-minutes + seconds / 60)])

        assert (code, added(plan)) == expected


@pytest.mark.parametrize(("seconds", "code"), [(299, 0), (301, 1)])
def test_an_autoscaler_is_down_once_its_status_is_five_minutes_old(reports, seconds, code):
    status = autoscaler({}, minutes=-seconds / 60)
    objects = [at_noon(unlabelled(node("a"))), BUSY, gpu_pool(4), status, batch_job("train", 1)]

    assert reports.json("why", objects, "--allow-scale-up")[0] == code


def test_a_young_claim_does_not_hide_that_the_nodes_of_its_pool_never_join(reports):
    objects = [*CLUSTER, FAILURES["registration"][0], LAUNCHED, batch_job("train", 1)]

    assert "did not join" in reports.job(objects)["answer"]


@pytest.mark.parametrize(("failed", "code"), [("p4d.24xlarge", 1), ("p5.48xlarge", 0)])
def test_a_failed_launch_blocks_only_its_instance_types(reports, failed, code):
    requirements = [{"key": TYPE, "operator": "In", "values": [failed]}]
    refused = REFUSED | {"spec": {"requirements": requirements}}
    stock_out = warning(REFUSED, "InsufficientCapacityError", f"no {failed} in us-east-1a")
    cluster = [node("a", **{TYPE: "p4d.24xlarge"}), BUSY, gpu_pool(4), PENDING]

    assert [reports.json("plan", [*cluster, item])[0] for item in (refused, stock_out)] == [
        code
    ] * 2


@pytest.mark.parametrize(("selector", "fact"), [(None, "no DaemonSet"), ("gpu", "selects has=gpu")])
def test_a_stuck_node_is_followed_to_its_missing_plugin(reports, selector, fact):
    name = "nvidia-device-plugin" if selector else "kube-proxy"
    template = {"spec": pod_spec(0, nodeSelector={"has": selector} if selector else {})}
    daemon = api_object(
        "apps/v1", "DaemonSet", name, {"template": template}, namespace="kube-system", uid="d"
    )
    stuck = claim(
        "gpu-x7k2p", -60, node_name="b", Launched=True, Initialized="ResourceNotRegistered"
    )
    first = node("b", -59, gpus=False, **{TYPE: "p4d.24xlarge"})
    system = api_object("v1", "Node", "system", creationTimestamp=at(-600))

    (entry,) = reports.json("why", [system, first, stuck, daemon, PENDING], "default/train")[1][
        "pods"
    ]

    assert fact in entry["answer"]
    assert "delete" not in entry["remedy"]


def test_the_backoff_of_another_pool_stays_out_of_the_answer(reports):
    objects = [unlabelled(node("a")), gpu_pool(4), autoscaler(BACKOFF), batch_job("small", 1, 1)]

    assert "backoff" not in reports.text("why", objects)[1]


def test_a_node_that_cannot_register_is_stuck_at_once(reports):
    failed = claim("gpu-x7k2p", node_name="b", Launched=True, Registered="MultipleNodesFound")
    failed["status"]["conditions"][1]["status"] = "False"

    job = reports.job([*CLUSTER, node("b", 1, gpus=False), failed, batch_job("train", 1)])

    assert job["verdict"] == "Unknown"
    assert "MultipleNodesFound" in job["answer"]


def test_the_first_sentence_on_a_pod_has_its_failed_scale_up(reports):
    objects = [*CLUSTER, PENDING, FAILURES["event"][0]]

    (entry,) = reports.json("why", objects, "default/train")[1]["pods"]

    assert "GCE quota exceeded" in entry["answer"].partition(". ")[0]
    assert "AddNode" not in [change["kind"] for change in entry["changes"]]


def test_the_advice_for_a_blocked_pool_is_to_unblock_it(reports):
    group = {"name": "gpu", "maxSize": 2, "instanceType": "p4d.24xlarge"}
    pools = gpu_pool(0) | {"groups": [group | {"scaleUpBlockedBy": "it has no subnet"}]}

    job = reports.job([api_object("v1", "Node", "system"), pools, batch_job("train", 1)])

    assert [item["text"] for item in job["advice"]] == ["Remove what keeps gpu from growing."]
