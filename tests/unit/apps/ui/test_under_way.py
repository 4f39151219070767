"""What the page shows as under way, and the gangs that wait."""

from copy import deepcopy
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from springtide.apps.groups.published import with_published_groups
from springtide.apps.ui import under_way
from springtide.apps.ui.gangs import GangTracker
from springtide.apps.ui.reports import ReportBuilder
from springtide.engine.scaleup.events import awaiting_message
from springtide.model.deletion_costs import LOAD_COST_ANNOTATION
from springtide.replicas.wire.pod_marks import DRAINED_AT, WORK_LEFT
from springtide.state.cluster_state import build_cluster_state
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput, decode
from springtide.wire.source import InputSource
from tests.support.builders.peak import (
    EVENT,
    HOMES,
    NOW_S,
    RANKS,
    RECORDS,
    STATUS,
    dump,
    peak,
    reword,
)
from tests.support.harness.live_page import LivePage

QWEN = "Deployment/serving-prod/qwen-72b-instruct"
CHAT = "StatefulSet/serving-prod/chat"
BERT = "research/bert-finetune.job"
COMING = [("l40s-inference", 1, [QWEN])]
NOTHING = under_way.UnderWay(new_nodes=[], evicted=[], draining=[], omitted=0)


def live(objects, now_s=NOW_S):
    decoded = replace(decode([InputSource("test", dump(objects))]), is_live=True, read_at_s=now_s)
    return with_published_groups(decoded, "springtide", now_s)


def report(objects, later_s=0):
    builder = ReportBuilder(PlacementPolicies(), group_by_label="", previous=DecodedInput())
    vars(builder)["wall_clock"] = SimpleNamespace(unix_s=lambda: NOW_S + later_s)
    decoded = builder.with_groups(live(objects, NOW_S + later_s))
    return builder.count(decoded, autoscaler_namespace="springtide")["underWay"] or NOTHING


def coming(objects, later_s=0):
    return [(row.group, row.count, row.jobs) for row in report(objects, later_s).new_nodes]


def gangs(*states):
    tracker = GangTracker(DecodedInput(), PlacementPolicies())
    for decoded in map(live, states):
        tracker.observe(decoded, build_cluster_state(decoded))
    result = tracker.report(live(states[-1]), NOW_S)
    assert tracker.has_gangs == bool(result.running)
    return result


def test_quiet_cluster_has_nothing_under_way():
    assert report(peak(STATUS, EVENT, RECORDS, *RANKS, "Pod/chat-1")) is NOTHING


def test_long_lists_are_cut_and_say_so(monkeypatch):
    assert report(peak()).omitted == 0
    monkeypatch.setattr(under_way, "ITEMS_MAX", 0)
    assert report(peak()) == replace(NOTHING, omitted=3)


@pytest.mark.parametrize("without", [(), (STATUS,)])
def test_requested_node_is_listed_once_with_its_job_until_the_word_is_old(without):
    assert coming(peak(*without)) == COMING
    assert coming(peak(*without), later_s=3600) == []


def test_scaling_group_with_a_clouds_name_is_listed_as_its_node_group():
    objects, name = peak(), "eks-l40s-inference-a2c4e6f8-1234-5678-9abc-def012345678"
    reword(objects[STATUS], "l40s-inference", name)
    objects[EVENT]["message"] = objects[EVENT]["message"].replace("l40s-inference", name)

    assert coming(objects) == COMING


def test_later_status_ends_the_request_of_an_event():
    objects = peak()
    reword(objects[STATUS], "InProgress", "NoActivity")

    assert coming(objects) == []


def test_later_failure_ends_the_request_of_an_event():
    objects = peak(STATUS)
    failure = {"reason": "FailedScaleUp", "type": "Warning", "message": "no capacity"}
    objects["failure"] = objects[EVENT] | failure | {"lastTimestamp": "2026-12-27T09:29:00Z"}

    assert coming(objects) == []


@pytest.mark.parametrize("without", [(), (STATUS,)])
@pytest.mark.parametrize("has_gpus", [False, True])
def test_registered_node_is_coming_until_it_has_its_devices(has_gpus, without):
    objects = peak(*without)
    node = objects["new"] = deepcopy(objects["Node/ip-10-42-4-112.ec2.internal"])
    node["metadata"] |= {"name": "new", "creationTimestamp": "2026-12-27T09:29:00Z"}
    if not has_gpus:
        del node["status"]["capacity"]["nvidia.com/gpu"]
        del node["status"]["allocatable"]["nvidia.com/gpu"]
    elif not without:
        reword(objects[STATUS], "InProgress", "NoActivity")

    rows = [(row.count, row.names, row.jobs) for row in report(objects).new_nodes]
    assert rows == ([] if has_gpus else [(1, ("new",), [QWEN])])


@pytest.mark.parametrize(("launched", "expected"), [("True", COMING), ("", COMING), ("False", [])])
def test_node_claim_is_coming_unless_its_launch_failed(launched, expected):
    objects = peak(STATUS)
    labels = objects["Node/ip-10-42-4-112.ec2.internal"]["metadata"]["labels"]
    labels["karpenter.sh/nodepool"] = "l40s-inference"
    condition = {"type": "Launched", "status": launched, "reason": "Reason", "message": "text"}
    unregistered = {"type": "Registered", "status": "Unknown"}
    objects["claim"] = {
        "apiVersion": "karpenter.sh/v1",
        "kind": "NodeClaim",
        "metadata": {"name": "x", "labels": labels, "creationTimestamp": "2026-12-27T09:28:00Z"},
        "status": {"conditions": [condition, unregistered] if launched else []},
    }
    objects[EVENT] |= {"reason": "Nominated", "message": "Pod should schedule on: nodeclaim/x"}
    objects[EVENT]["source"]["component"] = "karpenter"

    assert coming(objects) == expected


@pytest.mark.parametrize(("namespace", "count"), [("springtide", 1), ("tenant", 0)])
def test_statuses_count_only_in_the_installations_namespace(namespace, count):
    objects = peak(EVENT, *RANKS)
    for key in STATUS, RECORDS:
        objects[key]["metadata"]["namespace"] = namespace

    result = report(objects)
    assert len(result.new_nodes) == len(result.evicted) == count


@pytest.mark.parametrize("without", [(), (RECORDS,), RANKS])
def test_evicted_job_has_its_homes_from_the_records_or_from_its_pods(without):
    (job,) = report(peak(*without)).evicted
    gang = gangs(peak(*without)).waiting[job.job]

    assert job.evicted_for == gang.evicted_for == CHAT
    assert [(home.node, home.users) for home in job.homes] == [(node, [CHAT]) for node in HOMES]
    assert [(rank.rank, rank.previous_node) for rank in gang.ranks] == list(enumerate(HOMES))


def test_expired_records_show_no_eviction():
    assert report(peak(), later_s=599).evicted
    assert not report(peak(), later_s=600).evicted


def test_home_that_is_being_left_or_is_gone_says_so():
    objects = peak("Pod/chat-0", f"Node/{HOMES[0]}")
    objects["Pod/chat-1"]["metadata"]["deletionTimestamp"] = "2026-12-27T09:40:00Z"

    homes = [(h.is_gone, h.users, h.leaving) for h in report(objects).evicted[0].homes]
    assert homes == [(True, [], []), (False, [], [CHAT])]


def test_plan_of_an_evicted_job_is_the_same_if_the_page_saw_it_run():
    before = peak(RECORDS, "Pod/chat-0", "Pod/chat-1")
    for key, node in zip(RANKS, HOMES, strict=True):
        before[key]["spec"]["nodeName"] = node
        before[key]["metadata"]["uid"] += "-old"
        before[key]["status"] = {"phase": "Running"}

    assert gangs(before).waiting == {}
    assert len(gangs(before).running[BERT]) == 2
    assert gangs(before, peak()) == gangs(peak())


@pytest.mark.parametrize(
    ("scheduler", "count"), [("springtide-gang", 1), ("volcano", 1), ("default-scheduler", 0)]
)
def test_job_without_a_pod_group_is_listed_while_it_waits_for_a_gang_scheduler(scheduler, count):
    objects = peak(RECORDS, *RANKS, "Job/bert-finetune")
    objects["Pod/protein-folding-0"]["spec"]["schedulerName"] = scheduler

    assert len(gangs(objects).waiting) == count


@pytest.mark.parametrize(
    ("target", "ready", "count"), [("0", "1", 1), ("1", "1", 0), ("0", "0", 0)]
)
def test_member_drains_while_it_is_ready_but_no_target(target, ready, count):
    objects = peak()
    labels = {"hpa_scaling_target": target, "hpa_scaling_ready": ready}
    objects["Pod/chat-1"]["metadata"]["labels"] = labels

    assert len(report(objects).draining) == count


@pytest.mark.parametrize(
    ("annotations", "deleted", "count"),
    [
        ({LOAD_COST_ANNOTATION: "v1/4"}, "2026-12-27T09:40:00Z", 1),
        ({LOAD_COST_ANNOTATION: "v1/4"}, "2026-12-27T08:00:00Z", 0),
        ({LOAD_COST_ANNOTATION: "v1/4"}, None, 0),
        ({WORK_LEFT: "", DRAINED_AT: "v1/2026-12-27T09:29:00Z"}, "2026-12-27T09:40:00Z", 0),
        ({}, "2026-12-27T09:40:00Z", 0),
    ],
)
def test_pod_in_light_mode_drains_from_its_deletion_until_its_mark(annotations, deleted, count):
    objects = peak()
    changes = {"labels": {}, "annotations": annotations, "deletionTimestamp": deleted}
    objects["Pod/chat-1"]["metadata"] |= changes

    assert len(report(objects).draining) == count


@pytest.mark.parametrize(
    ("mark", "requests"),
    [("v1/3/2026-12-27T09:29:00Z", 3), ("v2/3/2026-12-27T09:29:00Z", None), ("v1/3/x", None)],
)
def test_work_left_is_unknown_without_a_valid_mark(mark, requests):
    objects = peak()
    objects["Pod/chat-1"]["metadata"]["annotations"] = {WORK_LEFT: mark}

    work = report(objects).draining[0].pods[0].work
    assert (work and work.requests) == requests


def test_desired_count_is_known_only_from_the_workload():
    objects = peak()
    assert [(row.current, row.desired) for row in report(objects).draining] == [(2, None)]
    objects[CHAT] = {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": {"name": "chat", "namespace": "serving-prod", "uid": "chat"},
        "spec": {"replicas": 1, "template": {"spec": objects["Pod/chat-0"]["spec"]}},
    }
    assert [(row.current, row.desired) for row in report(objects).draining] == [(2, 1)]


@pytest.mark.virtual_time
async def test_live_page_follows_the_work_left_and_drops_what_has_expired(monkeypatch):
    page = LivePage(monkeypatch)
    page.now_s = NOW_S
    page.load(item for item in peak().values() if "metadata" in item)

    async with page.showing("underWay", "hasGangs"):
        assert page.data["hasGangs"]
        assert page.data["underWay"]["newNodes"][0]["jobs"] == [QWEN]
        assert page.data["underWay"]["evicted"][0]["evictedS"]

        patch = {"metadata": {"annotations": {WORK_LEFT: "v1/3/2026-12-27T09:30:00Z"}}}
        page.store.merge(("", "pods"), "serving-prod", "chat-1", patch)
        await page.computed()
        assert page.data["underWay"]["draining"][0]["pods"][0]["work"]["requests"] == 3

        page.now_s += 3600
        await page.computed(120)
        assert page.data["underWay"]["newNodes"] == page.data["underWay"]["evicted"] == []


def test_job_stays_listed_when_the_autoscaler_says_that_its_node_is_starting():
    objects = peak()
    later = {"message": awaiting_message("l40s-inference"), "lastTimestamp": "2026-12-27T09:29:00Z"}
    objects["later"] = objects[EVENT] | later

    assert coming(objects) == COMING


def test_desired_count_of_a_live_deployment_is_from_its_replica_set():
    def owned_by(kind, name):
        return {"ownerReferences": [{"kind": kind, "name": name, "uid": name, "controller": True}]}

    objects = peak()
    for name in "Pod/chat-0", "Pod/chat-1":
        objects[name]["metadata"] |= owned_by("ReplicaSet", "chat-5d4f")
        objects[name]["metadata"]["labels"]["pod-template-hash"] = "5d4f"
    metadata = {"name": "chat-5d4f", "namespace": "serving-prod", "uid": "chat-5d4f"}
    metadata["annotations"] = {"deployment.kubernetes.io/desired-replicas": "1"}
    objects[CHAT] = {
        "apiVersion": "apps/v1",
        "kind": "ReplicaSet",
        "metadata": metadata | owned_by("Deployment", "chat"),
        "spec": {"replicas": 1, "template": {"spec": objects["Pod/chat-0"]["spec"]}},
    }

    assert [(row.current, row.desired) for row in report(objects).draining] == [(2, 1)]


def test_demo_advises_no_removal_in_the_group_that_grows():
    builder = ReportBuilder(PlacementPolicies(), group_by_label="", previous=DecodedInput())
    decoded = builder.with_groups(decode([InputSource("test", dump(peak()))]))
    reports = builder.count(decoded)
    consolidation = builder.simulate("consolidation", decoded, reports["counted"])

    assert [row.group for row in reports["underWay"].new_nodes] == ["l40s-inference"]
    assert [node.pool for node in consolidation.removable] == ["a10g-notebooks"]
