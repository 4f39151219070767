"""A result is complete if what is unknown cannot change it."""

import pytest

from tests.support.builders.queued_jobs import api_object, batch_job, gpu_node, gpu_pool, pod_spec
from tests.support.builders.statuses import NOON, stored_pod
from tests.support.harness.reports import Reports


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


@pytest.mark.parametrize(
    ("kind", "spec", "status", "code"),
    [
        ("Workflow", {}, {"phase": "Succeeded"}, 0),
        ("Workflow", {}, {"phase": "Failed", "finishedAt": NOON}, 0),
        ("Workflow", {}, {"conditions": [{"type": "Completed", "status": "True"}]}, 0),
        ("Workflow", {"suspend": True}, {}, 0),
        ("CronWorkflow", {}, {}, 0),
        ("Rollout", {"replicas": 0}, {}, 0),
        ("Workflow", {}, {"phase": "Running", "finishedAt": None}, 1),
        ("Experiment", {"replicas": 2}, {"phase": "Failed"}, 1),
    ],
)
def test_a_stored_workload_that_needs_no_pods_is_no_gap(reports, kind, spec, status, code):
    spec = spec | {"template": {"spec": pod_spec(1)}}
    objects = [
        gpu_node("a"),
        api_object("argoproj.io/v1alpha1", kind, "old", spec, status, uid="1"),
    ]

    _, snapshot = reports.json("snapshot", objects)

    assert [reports.json("plan", items)[0] for items in (objects, snapshot["items"])] == [code] * 2


@pytest.mark.parametrize(
    ("component", "expected"), [("user-scheduler", "StartsNow"), ("hub", "Unknown")]
)
def test_jupyterhubs_scheduler_is_a_kube_scheduler(reports, component, expected):
    scheduler = stored_pod("scheduler", 0, node="a")
    scheduler["metadata"]["labels"] = {"component": component}
    job = batch_job("notebook", 1, schedulerName="jhub-user-scheduler")

    assert reports.job([gpu_node("a"), scheduler, job])["verdict"] == expected


@pytest.mark.parametrize(("gpus", "expected"), [(8, "Unknown"), (16, "Never")])
def test_the_number_of_pods_does_not_matter_if_one_never_starts(reports, gpus, expected):
    server = api_object(
        "example.com/v1", "ModelServer", "llm", {"template": {"spec": pod_spec(gpus)}}
    )

    _, report = reports.json("why", [gpu_node("a"), gpu_pool(2), server])

    assert (report["jobs"][0]["verdict"], bool(report["problems"])) == (expected, gpus == 8)


def test_two_shares_of_an_mps_gpu_never_start(reports):
    node = gpu_node("a", **{"nvidia.com/gpu.sharing-strategy": "mps"})

    _, report = reports.json("why", [node, batch_job("train", 1, 2)])

    assert (report["jobs"][0]["verdict"], report["problems"]) == ("Never", [])
