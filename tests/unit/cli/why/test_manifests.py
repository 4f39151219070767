"""`why` takes a manifest as kubectl does, and gives it a verdict."""

import pytest

from tests.support.builders.applied import Reports, job, manifest, node, running, stored, template
from tests.support.builders.queued_jobs import gpu_pool

NODES = [node("a", 8)]


@pytest.fixture
def reports(tmp_path, capsys):
    return Reports(tmp_path, capsys)


def cron_job(gpus, **spec):
    return manifest(
        "batch/v1",
        "CronJob",
        {"schedule": "@daily", "jobTemplate": {"spec": job(gpus)["spec"]}, **spec},
    )


@pytest.mark.parametrize(("gpus", "expected"), [(8, "StartsNow"), (9, "Never")])
def test_a_pod_and_a_cron_job_get_verdicts(reports, gpus, expected):
    pod = reports.verdict(NODES, [manifest("v1", "Pod", template(gpus)["spec"])])
    run = reports.verdict(NODES, [cron_job(gpus)])

    assert (pod["job"], pod["verdict"]) == ("Pod/default/w", expected)
    assert (run["job"], run["verdict"]) == ("CronJob/default/w", expected)


def test_a_pod_passes_if_a_scale_up_is_allowed(reports):
    cluster = [node("a", 8, pool="gpu"), *running(job(8, "other"), ["a"]), gpu_pool(4)]
    pod = manifest("v1", "Pod", template(8)["spec"])

    assert reports.verdict(cluster, [pod])["verdict"] == "StartsAfterScaleUp"
    assert reports.run("why", cluster, [pod], "--allow-scale-up")[0] == 0


def test_the_next_run_of_a_cron_job_needs_room_beside_the_current_one(reports):
    current, pod = running(job(8, "w-1"), ["a"])
    current["metadata"]["ownerReferences"] = [
        {"kind": "CronJob", "name": "w", "uid": "uid-CronJob-w", "controller": True}
    ]

    verdict = reports.verdict([*NODES, stored(cron_job(8)), current, pod], [cron_job(8)])

    assert verdict["verdict"] == "WaitsForNodes"
