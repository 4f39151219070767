"""The reports read the gang scheduler's record of an evicted Job that has no pods."""

import json

import pytest

from springtide.apps.groups.published import with_published_groups
from springtide.base.timestamps import parse_timestamp
from springtide.wire.documents import decode
from springtide.wire.source import InputSource
from tests.support.builders.queued_jobs import batch_job, gpu_node, gpu_pool
from tests.support.builders.statuses import at, stored_pod, warning
from tests.support.harness.gang_cluster import config_map
from tests.support.harness.reports import Reports

GANG = "springtide-gang"
WAIT = "previous node a is busy, and return-hold waits for it until 2026-01-02T00:00:00Z"


def status(*, scheduler=GANG, version=1, expires=20, **fields):
    now_s = parse_timestamp(at(8))
    eviction = {
        "version": 1,
        "workload": "Job/default/train",
        "evictedFor": "Deployment/default/chat",
        "job": "default/train.job",
        "queue": "default",
        "priority": 1,
        "minimum": 2,
        "ranks": [0, 1],
        "isStopped": True,
        "active": now_s,
        "created": at(0),
        "held": ["a", "b"],
        **fields,
    }
    entry = {"owner": "train", "seen": now_s, "nodes": {0: "a", 1: "b"}, "eviction": eviction}
    records = {
        "version": version,
        "scheduler": scheduler,
        "expires": parse_timestamp(at(expires)),
        "entries": [entry | {"evicted": now_s - 400, "preemptor": "default/chat-1"}],
    }
    return config_map("kube-system", f"{scheduler}-status", {"evicted": json.dumps(records)})


def cluster(replica_on, scheduler=GANG):
    """Return the cluster eight minutes after the Job was created."""
    job = batch_job("train", 2, 8, priority=1, schedulerName=scheduler)
    job["metadata"] |= {"uid": "train", "creationTimestamp": at(0), "resourceVersion": "1"}
    job["spec"] |= {"completionMode": "Indexed", "completions": 2}
    job["status"] = {"startTime": at(0)}
    chat = stored_pod("chat-0", 8, node=replica_on, priority=9, schedulerName=scheduler)
    clock = warning(chat, "Example", "tells the time", minutes=8, component="example")
    return [*map(gpu_node, sorted({"a", "b", replica_on})), gpu_pool(4), job, chat, clock]


@pytest.fixture
def say(tmp_path, capsys):
    return lambda *arguments: " ".join(Reports(tmp_path, capsys).text(*arguments)[1].split())


@pytest.mark.parametrize("scheduler", [GANG, "volcano"])
def test_why_names_the_preemptor_and_advises_no_node_for_a_held_job(say, scheduler):
    objects = [*cluster("a", scheduler), status(scheduler=scheduler, wait=WAIT)]

    answer = say("why", objects, "job/train")

    assert "It was evicted for Deployment default/chat." in answer
    assert WAIT in answer
    assert 'return-hold-tolerance: "100"' in answer
    assert "new node" not in answer


def test_a_back_off_after_an_eviction_is_nobodys_fault(say):
    assert "replaces its evicted pods" in say("why", [*cluster("c"), status()], "job/train")
    assert "evicted" not in say("why", [*cluster("c"), status(expires=7)], "job/train")


@pytest.mark.parametrize("held", [["a", "b"], []])
def test_why_tells_a_newcomer_of_a_held_home(say, held):
    new = stored_pod("new-0", 8, owner="new", priority=1, schedulerName=GANG)

    answer = say("why", [*cluster("c"), new, status(held=held)], "job/new")

    assert ("reserved for the evicted job default/train" in answer) is bool(held)


@pytest.mark.parametrize(("expires", "is_kept"), [(20, True), (7, False)])
def test_consolidate_keeps_a_held_home_until_the_record_expires(say, expires, is_kept):
    objects = [obj for obj in cluster("c") if obj["kind"] != "Job"]

    answer = say("consolidate", [*objects, status(expires=expires)], "-o", "json")

    assert ("the evicted Job/default/train" in answer) is is_kept


def test_a_record_of_a_later_version_is_reported_and_not_used(say):
    answer = say("why", [*cluster("c"), status(version=2)], "job/train", "-o", "json")

    assert "use the same release as the scheduler" in answer
    assert "evicted for" not in answer
    assert "is stuck" not in answer


@pytest.mark.parametrize("fields", [{"isStopped": False}, {"job": "default/train.other"}])
def test_why_ignores_an_eviction_that_is_only_planned_or_is_that_of_another_gang(say, fields):
    assert "evicted for" not in say("why", [*cluster("c"), status(**fields)], "job/train")


@pytest.mark.parametrize(
    ("namespace", "count"), [("ours", 1), ("volcano-system", 1), ("tenant", 0)]
)
def test_a_live_report_does_not_trust_a_status_in_a_tenants_namespace(namespace, count):
    stored = status()
    stored["metadata"]["namespace"] = namespace
    decoded = decode([InputSource("cluster", json.dumps(stored).encode())])

    live = with_published_groups(decoded, "ours", 0)

    assert sum(bool(item.entries or item.binds) for item in live.gang_records) == count
    assert ("--autoscaler-namespace" in str(live.notes)) is not bool(count)
