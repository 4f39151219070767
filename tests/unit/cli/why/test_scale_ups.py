"""A node that is on its way is waited for, and a scale-up that has failed is a wait with its cause."""

import json

import pytest

from springtide.base.timestamps import parse_timestamp
from tests.support.builders.queued_jobs import GPU, api_object, batch_job, gpu_node, gpu_pool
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
        assert answer.startswith("It waits for node b")
        assert fact in answer
    assert ("repair" in entry["changes"][0]["text"]) == (minutes < 0)


@pytest.mark.parametrize(("cause", "code"), [("in backoff", 1), ("max node group size reached", 0)])
def test_a_backoff_that_only_a_normal_event_shows_contradicts_a_scale_up(reports, cause, code):
    event = warning(PENDING, "NotTriggerScaleUp", f"1 {cause}") | {"type": "Normal"}

    assert reports.json("plan", [*CLUSTER, PENDING, event])[0] == code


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
