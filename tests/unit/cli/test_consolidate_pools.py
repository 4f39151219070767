"""`springtide consolidate` states its saving by pool, and says what is billed or stays anyway."""

import json

import pytest

from springtide.model.node_labels import GKE_RESERVATION, INSTANCE_TYPE, KARPENTER_POOL
from tests.support.builders.gpu_clusters import GPU, node_groups, plain_node
from tests.support.builders.manifests import api_object
from tests.support.builders.scale_down import invoke, report_of, running_pod

KARPENTER = {KARPENTER_POOL: "gpu"}
DAEMON = running_pod("agent", "a-1", owner="DaemonSet")
NOW = "2026-03-03T12:00:00Z"
PREPAID = [
    {GKE_RESERVATION: "a100"},
    {"karpenter.sh/capacity-type": "reserved"},
    {"eks.amazonaws.com/capacityType": "CAPACITY_BLOCK"},
]


def gpu_node(name, labels=None, ready="True", **spec):
    node = plain_node(name, {GPU: 8}, labels)
    node["metadata"]["creationTimestamp"] = NOW
    node["status"]["conditions"] = [{"type": "Ready", "status": ready}]
    node["spec"] = node.get("spec", {}) | spec
    return node


def held_by(objects):
    return [pool["heldBy"] for pool in report_of("consolidate", objects)["pools"] if pool["heldBy"]]


@pytest.mark.parametrize("labels", PREPAID)
def test_reserved_node_saves_nothing(labels):
    objects = [node_groups(a={"price": 10}), gpu_node("a-1", labels), DAEMON]

    report = report_of("consolidate", objects)

    assert (report["saving"], report["pools"][0]["monthlySaving"]) == (0, 0)
    assert [(node["price"], node["isPrepaid"]) for node in report["removable"]] == [(10, True)]
    assert report["summary"].endswith("is billed anyway (7,300 per month).")


@pytest.mark.parametrize(
    "labels",
    [
        {"cloud.google.com/gke-flex-start": "true"},
        {"cloud.google.com/reservation-affinity": "none"},
        {"karpenter.sh/capacity-type": "on-demand"},
    ],
)
def test_node_that_is_billed_while_it_runs_saves_its_price(labels):
    objects = [node_groups(a={"price": 10}), gpu_node("a-1", labels), DAEMON]

    assert report_of("consolidate", objects)["saving"] == 10


def test_pods_move_onto_the_reserved_node_although_it_costs_more():
    nodes = gpu_node("a-1", PREPAID[0]), gpu_node("b-1")
    pods = [running_pod(f"web-{name}", name, {GPU: 1}) for name in ("a-1", "b-1")]

    report = report_of("consolidate", [node_groups(a={"price": 10}, b={"price": 4}), *nodes, *pods])

    assert ([node["name"] for node in report["removable"]], report["saving"]) == (["b-1"], 4)


def test_reserved_node_without_a_price_leaves_the_saving_known():
    nodes = gpu_node("a-1", PREPAID[1]), gpu_node("b-1")

    report = report_of("consolidate", [node_groups(a={}, b={"price": 4}), *nodes, DAEMON])

    assert report["saving"] == 4
    assert report["summary"].endswith("The reservation of 1 node among them is billed anyway.")


def test_rule_that_keeps_a_reserved_node_costs_nothing():
    pod = running_pod("web", "a-1", {GPU: 1}, volumes=[{"name": "cache", "emptyDir": {}}])
    nodes = gpu_node("a-1", PREPAID[0]), gpu_node("b-1")

    (rule,) = report_of("consolidate", [node_groups(a={"price": 10}), *nodes, pod])["ruleCosts"]

    assert (rule["nodes"], rule["monthlyCost"]) == (["a-1"], 0)


def test_gke_reservation_has_the_list_price_unless_a_row_gives_another(tmp_path):
    labels = {INSTANCE_TYPE: "a2-highgpu-8g", **PREPAID[0]}
    objects = [node_groups(a={}), gpu_node("a-1", labels), DAEMON]
    prices = tmp_path / "prices.csv"
    prices.write_text("instance_type,capacity_type,price\na2-highgpu-8g,reserved,3\n")

    assert report_of("consolidate", objects)["removable"][0]["price"] > 3
    assert report_of("consolidate", objects, "--prices", str(prices))["removable"][0]["price"] == 3


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("labels", "savings"), [({}, {"a": 7300, "b": -2920}), (PREPAID[0], {"a": 0})]
)
def test_optimize_replaces_a_node_unless_it_is_reserved(labels, savings):
    template = {"capacity": {"cpu": 64, "memory": "256Gi", "pods": 110, GPU: 8}}
    groups = node_groups(a={"price": 10}, b={"price": 4, "template": template})
    objects = [groups, gpu_node("a-1", labels), running_pod("web", "a-1", {GPU: 6})]

    flags = "--optimize=cost", "--scale-down-allow-smaller-devices"
    pools = report_of("consolidate", objects, *flags)["pools"]

    assert {pool["name"]: pool["monthlySaving"] for pool in pools} == savings


def karpenter_pool(budgets, *others, size=3):
    disruption = {} if budgets is None else {"budgets": budgets}
    pool = api_object("NodePool", "gpu", version="karpenter.sh/v1")
    nodes = [gpu_node(f"a-{number}", KARPENTER) for number in range(1, size + 1)]
    return [node_groups(a={}), pool | {"spec": {"disruption": disruption}}, *nodes, *others, DAEMON]


DEAD = gpu_node("a-99", KARPENTER, ready="Unknown")
DISRUPTED = [{"key": "karpenter.sh/disrupted", "effect": "NoSchedule"}]


@pytest.mark.parametrize(
    "budgets", [None, [{"nodes": "10%"}], [{"nodes": "5"}, {"nodes": "1", "reasons": ["Empty"]}]]
)
def test_dead_node_that_uses_up_the_budget_is_named(budgets):
    text = invoke("consolidate", karpenter_pool(budgets, DEAD)).stdout

    assert "4 of 4 nodes can be removed" in text
    assert (
        "But Karpenter removes no node of gpu: a-99 is not ready and uses up the disruption "
        "budget of 1; repair or delete it."
    ) in text


def test_node_that_is_being_removed_uses_up_the_budget_of_the_others():
    leaving = gpu_node("a-99", KARPENTER, taints=DISRUPTED)

    assert "a-99 is being removed" in held_by(karpenter_pool(None, leaving))[0]
    assert held_by(karpenter_pool(None, leaving, size=0)) == []


@pytest.mark.parametrize(
    "objects",
    [
        karpenter_pool(None),
        karpenter_pool([], DEAD),
        karpenter_pool([{"nodes": "2"}], DEAD),
        karpenter_pool([{"nodes": "1", "reasons": ["Drifted", "Underutilized"]}], DEAD),
        karpenter_pool([{"nodes": "1", "schedule": "@daily", "duration": "1h"}], DEAD),
        # 10% of 11 nodes are rounded up to 2.
        karpenter_pool(None, DEAD, size=10),
        karpenter_pool(
            None, gpu_node("a-99", KARPENTER | {"karpenter.sh/registered": "true"}, "False")
        ),
        karpenter_pool(None, gpu_node("a-99", {KARPENTER_POOL: "other"}, "Unknown")),
    ],
)
def test_budget_that_is_not_used_up_is_not_mentioned(objects):
    assert held_by(objects) == []


def test_anonymized_snapshot_keeps_budgets_and_reservations():
    reserved = gpu_node("a-50", KARPENTER | PREPAID[0])
    snapshot = invoke("snapshot", karpenter_pool([{"nodes": "10%"}], DEAD, reserved), "--anonymize")

    (pool,) = report_of("consolidate", json.loads(snapshot.stdout)["items"])["pools"]

    assert ("budget of 1" in pool["heldBy"], pool["prepaidNodes"]) == (True, 1)


def status(written, health="Healthy"):
    document = {"clusterWide": {"health": {"status": health, "lastProbeTime": written}}}
    item = api_object("ConfigMap", "cluster-autoscaler-status", namespace="kube-system")
    return item | {"data": {"status": json.dumps(document)}}


@pytest.mark.parametrize(
    ("document", "labels", "expected"),
    [
        (status("2026-03-01T12:00:00Z"), {}, "its status is 2 days old"),
        (status("2026-03-03T11:54:59Z"), {}, "its status is 5 minutes old"),
        (status(NOW, "Unhealthy"), {}, "it reports the cluster as Unhealthy"),
        (status("2026-03-03T11:55:01Z"), {}, ""),
        (status("2026-03-01T12:00:00Z"), KARPENTER, ""),
    ],
)
def test_autoscaler_that_does_not_work_is_named_for_its_own_nodes(document, labels, expected):
    causes = held_by([node_groups(a={}), gpu_node("a-1", labels), DAEMON, document])

    assert len(causes) == bool(expected)
    assert all(f"the autoscaler removes no node: {expected}" in cause for cause in causes)


@pytest.mark.parametrize("is_crashing", [True, False])
def test_karpenter_is_named_if_its_pod_does_not_run(is_crashing):
    pod = running_pod("karpenter-5d4f8c9b7-x2k4q", "b-1")
    pod["metadata"]["namespace"] = "kube-system"
    state = {"waiting": {"reason": "CrashLoopBackOff"}} if is_crashing else {"running": {}}
    pod["status"] = {"phase": "Running", "containerStatuses": [{"name": "main", "state": state}]}

    causes = held_by(karpenter_pool(None, plain_node("b-1"), pod))

    assert ["is not running (CrashLoopBackOff)" in cause for cause in causes] == [
        True
    ] * is_crashing


def test_many_nodes_are_counted_by_pool_with_devices_first():
    nodes = [
        *(gpu_node(f"a-{number}") for number in range(1, 4)),
        *(plain_node(f"b-{number}") for number in range(1, 5)),
    ]
    objects = [node_groups(a={"price": 1}, b={"price": 2}), *nodes, DAEMON]

    lines = invoke("consolidate", objects).stdout.splitlines()

    assert lines[2:8] == [
        "DEVICE GROUP  REMOVE  SAVES PER MONTH",
        "a             3 of 3  2,190",
        "CPU GROUP     REMOVE  SAVES PER MONTH",
        "b             4 of 4  5,840",
        "",
        "-o wide lists the 7 nodes.",
    ]
    assert "b-4" in invoke("consolidate", objects, "-o", "wide").stdout
