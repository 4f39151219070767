"""No room is promised twice, and no rule that is not modelled ends in a yes."""

import json
from pathlib import Path

import pytest

from springtide.cli.main import run
from tests.support.builders import kueue
from tests.support.builders.applied import Reports, job, manifest, node, running, stored
from tests.support.builders.queued_jobs import GPU

CASES = Path(__file__).parent / "cases"
QUEUED = "cloud.google.com/gke-queued"


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


def verdicts(report):
    return {item["job"].rpartition("/")[2]: item["verdict"] for item in report["jobs"]}


@pytest.mark.parametrize(
    ("case", "expected"),
    [
        ("one-pv", {"a": "StartsNow", "b": "WaitsForNodes"}),
        ("shared-claim", {"a": "StartsNow", "b": "WaitsForNodes"}),
        ("preemptor-and-small", {"big": "StartsAfterPreemption", "small": "WaitsForNodes"}),
        ("one-order-fails", {f"j{number}": "StartsNow" for number in range(8)} | {"j4": "Unknown"}),
        ("kubeflow-priority", {"j": "WaitsForQuota"}),
        ("topology-reserved-room", {"first": "WaitsForNodes", "j": "WaitsForQuota"}),
        ("volcano-queue-order", {"ja": "WaitsForNodes", "jb": "StartsNow"}),
        ("volcano-affinity-unused", {"j": "StartsNow"}),
        ("volcano-capability-unused", {"j": "StartsNow"}),
        ("volcano-capability-zero", {"j": "StartsNow"}),
        ("volcano-depends-on", {"j": "Never"}),
        ("volcano-no-backfill", {"j": "Never"}),
        ("volcano-nodegroup", {"j": "Never"}),
        ("volcano-sla", {"j": "Unknown"}),
        ("min-values", {"case-188": "Never"}),
        ("min-values-later", {"case-29": "Never"}),
        ("misspelt-runtime", {"tune": "Unknown"}),
        ("pinned-job-with-claim", {"pinned": "Never"}),
    ],
)
def test_why_and_plan_agree_on_the_right_verdicts(case, expected, capsys):
    files = [f"--filename={path}" for path in sorted((CASES / case).iterdir())]

    code = run(["why", *files, "-o", "json"])

    assert verdicts(json.loads(capsys.readouterr().out)) == expected
    assert code == run(["plan", *files]) == (set(expected.values()) != {"StartsNow"})


def with_priority(name, gpus, priority):
    value = job(gpus, name)
    value["spec"]["template"]["spec"]["priority"] = priority
    return value


def test_a_preemptor_leaves_others_the_room_that_it_does_not_need(reports):
    cluster = [node("a", 8), *running(job(4, "low"), "a")]
    jobs = [with_priority("first", 2, 20), with_priority("second", 6, 10), job(1, "third")]

    _, report = reports.run("why", cluster, jobs)

    assert verdicts(report) == {
        "first": "StartsNow",
        "second": "StartsAfterPreemption",
        "third": "WaitsForNodes",
    }


def kueue_cluster(gpus, *more):
    """Return a node on which a job of 4 GPUs runs, and a new one that Kueue preempts it for."""
    victim = kueue.job("low", "team", gpus=4) | {"status": {"active": 1}}
    victim["spec"]["suspend"] = False
    objects = running(victim, "a")
    workload = kueue.running("low", "team", "gpu", gpus=4)
    workload["metadata"]["ownerReferences"][0]["uid"] = objects[0]["metadata"]["uid"]
    for item in objects:
        item["metadata"]["namespace"] = "ml"
    queues = kueue.queue("team", {"gpu": gpus}, preemption={"withinClusterQueue": "LowerPriority"})
    cluster = [node("a", 8, pool="gpu"), kueue.flavor("gpu"), *queues, *objects, workload, *more]
    high = {
        "apiVersion": "scheduling.k8s.io/v1",
        "kind": "PriorityClass",
        "metadata": {"name": "high"},
        "value": 9,
    }
    return [*cluster, high], kueue.job("big", "team", gpus=gpus, pod={"priorityClassName": "high"})


def test_a_job_that_starts_now_has_its_room_before_kueue_has_preempted(reports):
    cluster, big = kueue_cluster(8)

    _, report = reports.run("why", cluster, [big, job(4, "small")])

    assert verdicts(report) == {"big": "WaitsForNodes", "small": "StartsNow"}


def test_a_victim_also_frees_its_resource_quota(reports):
    hard = {f"requests.{GPU}": "4"}
    quota = manifest("v1", "ResourceQuota", {"hard": hard})
    cluster, big = kueue_cluster(4, stored(quota, {"hard": hard, "used": hard}, namespace="ml"))

    assert reports.verdict(cluster, [big])["verdict"] == "StartsAfterPreemption"


def queued_pool():
    labels, taint = (
        {QUEUED: "true", "pool": "gpu"},
        {"key": QUEUED, "value": "true", "effect": "NoSchedule"},
    )
    template = {
        "labels": labels,
        "taints": [taint],
        "capacity": {"cpu": 8, "memory": "32Gi", GPU: 8},
    }
    group = {
        "name": "queued",
        "maxSize": 4,
        "nodeSelector": {"matchLabels": labels},
        "template": template,
    }
    return {"apiVersion": "springtide.io/v1alpha1", "kind": "NodeGroups", "groups": [group]}


@pytest.mark.parametrize("tolerations", [[], [{"operator": "Exists"}]])
def test_a_pool_with_queued_provisioning_is_no_remedy_for_an_ordinary_pod(reports, tolerations):
    new = job(8)
    new["spec"]["template"]["spec"]["tolerations"] = tolerations

    verdict = reports.verdict([node("a"), queued_pool()], [new])

    assert verdict["verdict"] == "Never"
    assert "olerat" not in json.dumps(verdict["advice"])


def test_a_pool_with_queued_provisioning_grows_for_a_request(reports):
    check = kueue.kueue_object(
        "AdmissionCheck", "dws", {"controllerName": "kueue.x-k8s.io/provisioning-request"}
    )
    strategy = {"admissionChecks": [{"name": "dws"}]}
    queues = kueue.queue("team", {"gpu": 8}, admissionChecksStrategy=strategy)
    cluster = [node("a"), queued_pool(), kueue.flavor("gpu"), check, *queues]
    new = kueue.job("j", "team", gpus=8, pod={"tolerations": [{"operator": "Exists"}]})

    verdict = reports.verdict(cluster, [new])

    assert (verdict["provisional"] or verdict["verdict"]) == "StartsAfterScaleUp"
