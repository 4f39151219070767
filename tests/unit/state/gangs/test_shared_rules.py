"""The planners know the gang scheduler's holds, gangs and nodes."""

import json
from asyncio import sleep

import pytest

from springtide.apps.doctor.scheduler_checks import check_schedulers
from springtide.model.gang import GANG_SCHEDULER
from springtide.state.cluster_state import build_cluster_state
from springtide.wire.k8s.gang_links import GANG_MARK
from springtide.wire.snapshot.annotation_rules import anonymize_annotations
from springtide.wire.snapshot.pseudonyms import Pseudonyms
from tests.support.builders.gang_objects import add_objects, operator_workload
from tests.support.builders.gpu_clusters import GPU, GPU_MEMORY, hami_node, node_groups, plain_node
from tests.support.harness.autoscaler import UNSCHEDULABLE
from tests.support.harness.gang_commands import (
    VOLCANO_GROUP,
    autoscaler_loop,
    gpu_cluster,
    read,
    reports,
)
from tests.support.harness.gang_service import RESOURCES, LiveGangs
from tests.support.harness.reports import Reports

OURS = {"schedulerName": GANG_SCHEDULER}
SPARE = {
    "maxSize": 1,
    "template": {"labels": {"pool": "b"}, "capacity": {"cpu": "8", "memory": "8Gi", GPU: "8"}},
}
TAINT = {"key": "springtide.io/scheduler", "value": GANG_SCHEDULER, "effect": "NoSchedule"}


def two_nodes(**groups):
    cluster = gpu_cluster("", 8)
    cluster.nodes = {name: plain_node(name, {GPU: 8}) for name in ("a-0", "a-1")}
    cluster.others["groups"] = node_groups(**({"a": {"maxSize": 2}} | groups))
    return cluster


def held(reason, **groups):
    cluster = two_nodes(**groups)
    cluster.add_pod("long", 4, spec=OURS | {"nodeName": "a-0"})
    cluster.add_job("train", 2, spec=OURS | {"nodeSelector": {"pool": "a"}})
    for rank in range(2):
        status = {"conditions": [UNSCHEDULABLE | {"reason": reason}]}
        cluster.pods[f"train-{rank}"]["status"] |= status | {"nominatedNodeName": f"a-{rank}"}
    return cluster


@pytest.fixture
def report(tmp_path, capsys):
    files = Reports(tmp_path, capsys)
    return lambda command, cluster: files.text(command, json.loads(cluster.dump())["items"])[1]


@pytest.mark.parametrize("reason", ["Unschedulable", "WaitingForPreviousNode"])
def test_consolidate_keeps_a_held_node_and_shows_it_as_empty(report, reason):
    text = " ".join(report("consolidate", held(reason)).split())

    assert f"a-1 a 0% {GPU} pod default/train-1 waits for it" in text


@pytest.mark.parametrize(("ranks", "removed"), [(2, "No node"), (3, "2 of 2 nodes")])
def test_consolidate_keeps_room_only_for_a_gang_that_can_start(report, ranks, removed):
    cluster = two_nodes()
    cluster.add_job("train", ranks, spec=OURS)

    assert report("consolidate", cluster).startswith(f"{removed} can be removed")


@pytest.mark.parametrize("groups", [{"a": {"maxSize": 3}}, {"b": SPARE}])
def test_the_nodes_that_a_purchase_completes_stay(report, groups):
    cluster = two_nodes(**groups)
    cluster.add_job("train", 3, spec=OURS)

    assert not autoscaler_loop(cluster).unneeded
    assert report("consolidate", cluster).startswith("No node can be removed")


@pytest.mark.parametrize("reason", ["Unschedulable", "WaitingForPreviousNode"])
def test_plan_puts_no_later_job_into_held_room(report, reason):
    cluster = held(reason, b=SPARE)
    cluster.add_job("small", 1, 2, spec=OURS)

    assert "1 node to b" in report("plan", cluster)


@pytest.mark.parametrize("is_held", [True, False])
def test_companion_mode_protects_a_held_node(is_held):
    cluster = held("Unschedulable")
    if not is_held:
        del cluster.pods["train-1"]["status"]["nominatedNodeName"]

    assert ("a-1" in autoscaler_loop(cluster, is_companion=True).protected) == is_held


@pytest.mark.parametrize("limits", [{GPU: 1}, {GPU: 1, GPU_MEMORY: 1000}])
@pytest.mark.parametrize("scheduler", [GANG_SCHEDULER, "hami-scheduler"])
def test_no_report_puts_the_gang_schedulers_pod_on_hamis_node(scheduler, limits):
    cluster = gpu_cluster("", 8)
    cluster.nodes["shared"] = hami_node("shared", 8)
    cluster.add_pod("tune", limits, spec={"schedulerName": scheduler})

    plan, gang_plan, why = reports(cluster)

    assert {plan.is_satisfied, gang_plan.fits, why.pods[0].fits} == {scheduler != GANG_SCHEDULER}
    assert (gang_plan.jobs[0].reason == "InvalidJob") == (not gang_plan.fits and len(limits) > 1)


def test_a_marked_gang_has_the_minimum_on_its_pending_pods():
    cluster = two_nodes()
    cluster.add_job("podgroup-w", 0, minMember=1)
    for name, minimum, node in (("done", 4, "a-0"), ("old", 4, "a-1"), ("x", 3, ""), ("y", 3, "")):
        marks = {GANG_MARK: f"v1/{minimum}/w.job", VOLCANO_GROUP: "podgroup-w"}
        cluster.add_pod(name, annotations=marks, spec={"nodeName": node})
    cluster.pods["done"]["status"]["phase"] = "Succeeded"

    (gang,) = build_cluster_state(read(cluster)).snapshot.gangs

    assert (gang.name, gang.minimum, gang.scheduled_count, len(gang.pods)) == ("w.job", 3, 1, 2)


@pytest.mark.parametrize(("mark", "count"), [("v1/1/w", 1), ("v2/1/w", 0), ("w", 0)])
def test_no_node_is_bought_for_a_mark_that_is_not_understood(mark, count):
    cluster = two_nodes(a={"maxSize": 3})
    for index in range(3):
        cluster.add_pod(f"w-{index}", annotations={GANG_MARK: mark})

    assert len(autoscaler_loop(cluster).increases) == count


def test_an_anonymized_mark_keeps_only_its_minimum():
    (mark,) = anonymize_annotations({GANG_MARK: "v1/4/secret.job"}, Pseudonyms(b"k")).values()

    assert mark.startswith("v1/4/")
    assert "secret" not in mark


@pytest.mark.virtual_time
async def test_the_mark_ends_with_the_gang():
    cluster = gpu_cluster("ab", 8)
    job, cluster.pods = operator_workload("Job", 1, 8)
    add_objects(cluster, job)
    live = LiveGangs(cluster)
    async with live.running(name=GANG_SCHEDULER):
        await sleep(6)
        assert live.get("w-1")["metadata"]["annotations"][GANG_MARK] == "v1/2/w.job"
        status = {"succeeded": 1, "completedIndexes": "0"}
        live.store.merge(RESOURCES["Job"], "default", "w", {"status": status})
        live.remove("w-0")
        await sleep(2)

    assert GANG_MARK not in live.get("w-1")["metadata"]["annotations"]


@pytest.mark.parametrize(
    ("taints", "limits", "spec", "is_contested"),
    [
        ([], {GPU: 1}, {}, True),
        ([TAINT], {GPU: 1}, {}, False),
        ([TAINT], {GPU: 1}, {"tolerations": [{"operator": "Exists"}]}, True),
        ([], {GPU: 1}, {"nodeSelector": {"pool": "shared"}}, False),
        ([], {GPU: 1, GPU_MEMORY: 1000}, {}, False),
        ([], {}, {}, False),
    ],
)
@pytest.mark.virtual_time
async def test_nodes_that_two_schedulers_can_use_are_reported(taints, limits, spec, is_contested):
    cluster = gpu_cluster("a", 8)
    cluster.nodes["a"]["spec"]["taints"] = taints
    cluster.nodes["shared"] = hami_node("shared", 8)
    cluster.add_pod("train", spec=OURS | {"tolerations": [TAINT], "nodeName": "a"})
    cluster.add_pod("chat", limits, spec={"schedulerName": "default-scheduler", **spec})
    live = LiveGangs(cluster)
    async with live.running(name=GANG_SCHEDULER):
        status = json.loads(live.get("springtide-gang-status", "ConfigMap")["data"]["status"])

    findings = list(check_schedulers(read(cluster)))

    assert [item.object for item in findings] == ["Node/a"] * is_contested
    assert status["problems"] == [f"{item.message} {item.remedy}" for item in findings]


@pytest.mark.parametrize("scheduler", ["default-scheduler", GANG_SCHEDULER])
def test_why_invites_no_second_scheduler_to_a_tainted_pool(report, scheduler):
    cluster = gpu_cluster("a", 8)
    cluster.nodes["a"]["spec"]["taints"] = [TAINT]
    cluster.add_pod("chat", spec={"schedulerName": scheduler})

    text = " ".join(report("why", cluster).split())

    assert "Tolerate the taint springtide.io/scheduler" in text
    assert ("set schedulerName to springtide-gang" in text) == (scheduler != GANG_SCHEDULER)
