"""Cluster Autoscaler and Karpenter see only a node's totals, and companion mode makes up for it."""

import json

import pytest

from springtide.apps.doctor.pending_checks import check_pending
from springtide.base.timestamps import parse_timestamp
from springtide.wire.documents import decode
from springtide.wire.source import InputSource
from tests.support.builders.pools import node
from tests.support.builders.queued_jobs import api_object, batch_job, gpu_node, gpu_pool
from tests.support.builders.shared_cards import (
    CARD_MIB,
    CORES,
    KARPENTER,
    MEMORY,
    companion_status,
    normal_event,
    shared_job,
    shared_pod,
    stock_refusal,
    stock_status,
    used_node,
)
from tests.support.builders.statuses import NOON, stored_pod, warning
from tests.support.fakes.clock import FixedClock
from tests.support.harness.reports import Reports

HALF, MOST = {MEMORY: 7000}, {MEMORY: 9000}
STOCK, POD, JOB = stock_status(), shared_pod(HALF), shared_job(HALF)
FULL = used_node(CARD_MIB)
SCATTERED = used_node(9000, 9000, 9000, 9000, advertises=True)
EMPTY_POOL = {
    "name": "t4",
    "vmSize": "Standard_NC4as_T4_v3",
    "count": 0,
    "enableAutoScaling": True,
    "minCount": 0,
    "maxCount": 8,
    "provisioningState": "Succeeded",
}
NODE_POOL = api_object("karpenter.sh/v1", "NodePool", "t4", {"template": {"spec": {}}})
ON_KARPENTER = [NODE_POOL, *used_node(CARD_MIB, label=KARPENTER)]
COUNT_ONLY = shared_pod({})
TRIGGERED = normal_event(POD, "TriggeredScaleUp", "pod triggered scale-up: [{t4 1->2 (max: 8)}]")
NOMINATED = normal_event(
    POD, "Nominated", "Pod should schedule on: nodeclaim/t4-x, node/t4-0", component="karpenter"
)
NO_TYPE = warning(POD, "FailedScheduling", "no instance type fits", component="karpenter")
BESIDE_KARPENTER = companion_status(label=KARPENTER)


def system_pod(name):
    pod = stored_pod(name, node="t4-0", containers=[{"name": "main", "image": "app"}])
    pod["metadata"]["namespace"] = "kube-system"
    return pod


SERVICE = system_pod("springtide-simulation-0")
AT_ZERO = stock_status(
    nodeGroups=[{"name": "t4", "health": {"cloudProviderTarget": 0, "minSize": 0, "maxSize": 8}}]
)
CPU_NODE = node("system", {}, gpus=0)
UNSERVED = {
    "only the name of the pool is known": ([CPU_NODE, AT_ZERO, POD, stock_refusal(POD)], MEMORY),
    "memory is not advertised": ([*FULL, STOCK, JOB], MEMORY),
    "the webhook adds cores": ([*FULL, STOCK, shared_job({})], CORES),
    "empty pool": ([EMPTY_POOL, JOB], MEMORY),
    "only its pod shows it": ([*FULL, system_pod("cluster-autoscaler-0"), JOB], MEMORY),
    "only its event shows it": ([*FULL, POD, stock_refusal(POD)], MEMORY),
    "it does not call the service": ([*FULL, STOCK, SERVICE, POD, stock_refusal(POD)], MEMORY),
    "scattered memory": ([*SCATTERED, STOCK, shared_job(MOST)], "node t4-0"),
    "one pod is left over": ([*SCATTERED, STOCK, shared_job(MOST, 5)], "node t4-0"),
    "a new node seems to hold all": (
        [*used_node(*[CARD_MIB] * 4, advertises=True), STOCK, shared_job(MOST, 5)],
        "a new node",
    ),
    "free slots": ([*FULL, STOCK, COUNT_ONLY], "node t4-0"),
    "Karpenter, memory": ([*ON_KARPENTER, JOB], MEMORY),
    "Karpenter, free slots": ([*ON_KARPENTER, COUNT_ONLY], "node t4-0"),
    "Karpenter nominates the full node": ([*ON_KARPENTER, COUNT_ONLY, NOMINATED], "node t4-0"),
    "ours in a dry run": ([*FULL, STOCK, system_pod("springtide-autoscaler-0"), JOB], MEMORY),
    "stale companion": ([*FULL, STOCK, companion_status(minutes=-6), JOB], MEMORY),
    "paused companion": ([*FULL, STOCK, companion_status(message="Paused."), JOB], MEMORY),
    "companion of another pool": ([*FULL, STOCK, companion_status("a10"), JOB], MEMORY),
    "Karpenter, stale companion": (
        [*ON_KARPENTER, companion_status(label=KARPENTER, minutes=-6), JOB],
        MEMORY,
    ),
    "Karpenter, companion of another pool": (
        [*ON_KARPENTER, companion_status("a10", label=KARPENTER), JOB],
        MEMORY,
    ),
}
SERVED = {
    "plain GPUs": [
        gpu_node("a"),
        stored_pod("old", node="a"),
        gpu_pool(4),
        STOCK,
        batch_job("new", 1),
    ],
    "advertised on a full card": [*used_node(CARD_MIB, advertises=True), STOCK, JOB],
    "a sibling takes the room": [*used_node(7000, advertises=True), STOCK, shared_job(HALF, 4)],
    "the overflow buys a node for all": [*SCATTERED, STOCK, shared_job(MOST, 3)],
    "another pool advertises": [*FULL, *used_node(CARD_MIB, pool="z", advertises=True), STOCK, JOB],
    "a tag advertises": [
        EMPTY_POOL
        | {
            "tags": {"k8s.io_cluster-autoscaler_node-template_resources_nvidia.com_gpumem": "15360"}
        },
        JOB,
    ],
    "no autoscaler": [*FULL, JOB],
    "our autoscaler alone": [*FULL, stock_status(writer="springtide"), JOB],
    "our autoscaler's pod": [*FULL, system_pod("springtide-autoscaler-0"), JOB],
    "triggered": [*FULL, STOCK, POD, TRIGGERED],
    "simulation service": [*FULL, STOCK, SERVICE, JOB],
    "companion": [*FULL, STOCK, companion_status(), POD, stock_refusal(POD)],
    "companion, almost stale": [*FULL, STOCK, companion_status(minutes=-4), JOB],
    "companion, empty pool": [EMPTY_POOL, companion_status(), JOB],
    "companion, scattered": [*SCATTERED, STOCK, companion_status(), shared_job(MOST)],
    "companion of another pool that fits": [
        *FULL,
        *used_node(CARD_MIB, pool="z"),
        STOCK,
        companion_status("z"),
        POD,
        stock_refusal(POD),
    ],
    "companion of Karpenter": [*ON_KARPENTER, BESIDE_KARPENTER, POD, NO_TYPE],
}


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


def why(reports, objects, name="job/new"):
    code, text = reports.text("why", objects, name, "--allow-scale-up")
    return code, " ".join(text.split())


@pytest.mark.parametrize(("objects", "cause"), UNSERVED.values(), ids=UNSERVED)
def test_why_fails_and_names_companion_mode_if_no_node_is_added(reports, objects, cause):
    code, text = why(reports, objects)

    assert code == 1
    assert cause in text.partition(". ")[0]
    assert "companion mode" in text
    assert "NodeOverlay" not in text
    assert "ait for the autoscaler" not in text


@pytest.mark.parametrize("cluster", [[*FULL, STOCK], [*SCATTERED, STOCK], ON_KARPENTER])
def test_why_names_companion_mode_for_a_single_pod(reports, cluster):
    _, text = why(reports, [*cluster, shared_pod(MOST)], "pod/new")

    assert "companion mode" in text
    assert "totals" in text or "Karpenter launches no node" in text


@pytest.mark.parametrize("objects", SERVED.values(), ids=SERVED)
def test_why_passes_if_a_node_may_be_added(reports, objects):
    code, text = why(reports, objects)

    assert code == 0, text
    assert "companion mode" not in text
    assert "NotTriggerScaleUp" not in text


@pytest.mark.parametrize("name", ["companion", "companion of Karpenter"])
def test_why_passes_on_a_snapshot_with_a_companion(reports, name):
    _, text = reports.text("snapshot", SERVED[name])

    assert why(reports, json.loads(text)["items"])[0] == 0


def test_companion_overrides_karpenters_rules_in_a_file_of_groups(reports):
    _, groups = reports.json("groups", ON_KARPENTER)

    assert why(reports, [*ON_KARPENTER, groups, JOB])[0] == 1
    assert why(reports, [*ON_KARPENTER, groups, BESIDE_KARPENTER, JOB])[0] == 0


def test_companions_own_refusal_holds_up_the_pod(reports):
    message = "pod didn't trigger scale-up: 1 max cluster cpu limit reached"
    status = companion_status(pendingPods=[{"count": 1, "example": "a/b", "message": message}])
    refusal = normal_event(POD, "NotTriggerScaleUp", message)

    code, text = why(reports, [*FULL, STOCK, status, POD, refusal])

    assert code == 1
    assert "cpu limit reached" in text


def test_silent_companion_is_overdue_after_five_minutes(reports):
    statuses = stock_status(6), companion_status(minutes=6)

    code, text = why(reports, [*FULL, *statuses, POD, stock_refusal(POD, 6)])

    assert code == 1
    assert "has not added a node in 6 minutes" in text


@pytest.mark.parametrize(
    ("objects", "code"),
    [
        ([*FULL, STOCK, JOB], 0),
        ([*SCATTERED, STOCK, shared_job(MOST)], 0),
        ([*FULL, STOCK, POD, stock_refusal(POD)], 1),
    ],
)
def test_plan_counts_the_node_and_says_that_it_is_not_added(reports, objects, code):
    result, plan = reports.json("plan", objects)

    assert (result, plan["groups"][0]["sizeAfter"]) == (code, 2)
    assert "autoscaler will not add" in plan["summary"]
    assert "companion mode" in json.dumps(plan)


@pytest.mark.parametrize(
    ("objects", "is_found"),
    [
        ([*FULL, STOCK, POD, stock_refusal(POD)], True),
        ([*SCATTERED, STOCK, shared_pod(MOST)], True),
        ([*ON_KARPENTER, POD], True),
        ([*SCATTERED, STOCK, *(shared_pod(MOST, name=name) for name in "abc")], False),
        (SERVED["companion"], False),
        (SERVED["companion of Karpenter"], False),
    ],
)
def test_doctor_names_companion_mode_only_if_no_node_is_added(objects, is_found):
    decoded = decode([InputSource("input", json.dumps(objects).encode())])

    remedies = [
        item.remedy
        for item in check_pending(
            decoded, now_s=parse_timestamp(NOON), clock=FixedClock(), notes=[]
        )
    ]
    assert ["companion mode" in remedy for remedy in remedies] == ([True] if is_found else [])


@pytest.mark.parametrize(
    "objects",
    [
        [STOCK, stock_refusal(POD)],
        [AT_ZERO, normal_event(POD, "NotTriggerScaleUp", "1 max node group size reached")],
    ],
    ids=["no pool", "another reason"],
)
def test_companion_is_not_advised_for_a_refusal_that_it_would_not_mend(tmp_path, capsys, objects):
    code, text = Reports(tmp_path, capsys).text("why", [CPU_NODE, POD, *objects])

    assert (code, "companion" in text) == (1, False)
