"""The reports quote the recent events of what has not started."""

import pytest

from tests.support.builders.queued_jobs import api_object, batch_job, gpu_node
from tests.support.builders.statuses import NOON, at, stored_pod, warning
from tests.support.harness.reports import Reports

NODE = gpu_node("a")
STARTING = stored_pod("train", node="a", phase="Pending")
MOUNT = warning(STARTING, "FailedMount", 'secret "hub-token" not found')


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


def answer(reports, *objects):
    (entry,) = reports.json("why", [NODE, *objects], "default/train")[1]["pods"]
    return entry["answer"]


def as_new_api(event):
    return {
        "apiVersion": "events.k8s.io/v1",
        "kind": "Event",
        "metadata": event["metadata"],
        "regarding": event["involvedObject"],
        "type": event["type"],
        "reason": event["reason"],
        "note": event["message"],
        "eventTime": "2026-03-01T10:00:00.000000Z",
        "series": {"count": 9, "lastObservedTime": "2026-03-01T12:01:00.000000Z"},
    }


@pytest.mark.parametrize("event", [MOUNT, as_new_api(MOUNT)])
def test_a_bound_pod_that_has_not_started_gets_its_event(reports, event):
    assert 'FailedMount: "secret "hub-token" not found"' in answer(reports, STARTING, event)


def test_only_the_latest_event_of_a_reason_is_quoted(reports):
    later = warning(STARTING, "FailedMount", "timed out", minutes=2)

    for events in ((MOUNT, later), (later, MOUNT)):
        text = answer(reports, STARTING, *events)
        assert "timed out" in text
        assert "hub-token" not in text


@pytest.mark.parametrize(
    "change",
    [
        {"type": "Normal", "reason": "Scheduled"},
        {"lastTimestamp": at(-60)},
        {"involvedObject": MOUNT["involvedObject"] | {"uid": "an-earlier-pod"}},
        {"involvedObject": "train"},
        {"message": ["hub-token"]},
    ],
)
def test_an_old_foreign_or_malformed_event_is_ignored(reports, change):
    _, report = reports.json("why", [NODE, STARTING, MOUNT | change], "default/train")

    assert "hub-token" not in report["pods"][0]["answer"]
    assert report["problems"] == []


@pytest.mark.parametrize(("seconds", "is_quoted"), [(35 * 60 - 1, True), (35 * 60 + 1, False)])
def test_a_warning_counts_for_35_minutes(reports, seconds, is_quoted):
    event = MOUNT | {"lastTimestamp": at(-seconds / 60)}

    assert ("hub-token" in answer(reports, STARTING, event)) == is_quoted


def test_a_pod_that_is_being_prepared_gets_its_last_step(reports):
    pulling = warning(STARTING, "Pulling", "Pulling image app", minutes=-50) | {"type": "Normal"}

    assert "Pulling image app" in answer(reports, STARTING, pulling)


def test_the_heartbeat_of_a_node_shows_that_an_event_is_old(reports):
    ready = [{"type": "Ready", "status": "True", "lastHeartbeatTime": at(60)}]
    node = gpu_node("b")
    node["status"]["conditions"] = ready

    assert "hub-token" not in answer(reports, node, STARTING, MOUNT)


def test_a_job_that_cannot_create_its_pods_does_not_start(reports):
    job = batch_job("train", 1)
    job["metadata"] |= {"namespace": "default", "uid": "uid-train", "creationTimestamp": NOON}
    event = warning(job, "FailedCreate", 'admission webhook "policy" denied the request')

    verdict = reports.job([NODE, job, event], "job/default/train")

    assert verdict["verdict"] == "Unknown"
    assert "denied the request" in verdict["answer"]


def test_a_claim_that_cannot_be_provisioned_keeps_a_plan_from_succeeding(reports):
    spec = {"storageClassName": "fast", "accessModes": ["ReadWriteOnce"]}
    spec["resources"] = {"requests": {"storage": "1Gi"}}
    claim = api_object("v1", "PersistentVolumeClaim", "data", spec, namespace="default", uid="c")
    storage_class = api_object("storage.k8s.io/v1", "StorageClass", "fast")
    storage_class |= {
        "provisioner": "example.com/disk",
        "volumeBindingMode": "WaitForFirstConsumer",
    }
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    objects = [NODE, claim, storage_class, stored_pod("train", volumes=volumes)]

    code, report = reports.json(
        "plan", [*objects, warning(claim, "ProvisioningFailed", "no quota")]
    )

    assert (reports.json("plan", objects)[0], code) == (0, 1)
    assert "no quota" in report["problems"][0]["message"]


def test_a_snapshot_keeps_warnings_unless_it_is_anonymized(reports):
    objects = [NODE, STARTING, MOUNT, MOUNT | {"type": "Normal", "message": "pulled"}]

    _, plain = reports.text("snapshot", objects)
    _, anonymized = reports.text("snapshot", objects, "--anonymize")

    assert "hub-token" in plain
    assert "pulled" not in plain
    assert "hub-token" not in anonymized
    assert "Event" not in anonymized


def test_the_verdict_on_a_scheduled_job_names_the_pod_that_fails_to_start(reports):
    job = api_object("batch/v1", "Job", "train", batch_job("train", 2)["spec"], uid="uid-train")
    pods = [stored_pod(name, 4, node="a", phase="Pending", owner="train") for name in ("x", "y")]
    event = warning(pods[1], "FailedMount", "hub-token")

    verdict = reports.job([NODE, job, *pods, event], "job/default/train")

    assert (verdict["verdict"], verdict["cause"]["pod"]) == ("Scheduled", "default/y")
    assert "hub-token" in verdict["answer"]
