"""A job that no way of evicting saves is the last victim of its priority, and gets a warning."""

import pytest

from springtide.apps.gang.plan import plan_gangs
from springtide.apps.snapshot.run import SnapshotOptions, run
from springtide.state.registry import PlacementPolicies
from springtide.wire.documents import DecodedInput, decode
from springtide.wire.source import InputSource
from tests.support.harness.gang_cluster import GangCluster
from tests.support.harness.victim_owners import (
    FAIL_JOB,
    FAIL_ON_1,
    IGNORE,
    IN_QUEUE,
    job,
    own,
    pytorch_job,
    ray_job,
    volcano_job,
)

RESTART = {"event": "PodEvicted", "action": "RestartJob"}
ON_FAILURE = {"event": "PodFailed", "action": "TerminateJob"}
FAILS = {"rules": [FAIL_JOB]}
SIDECAR = {"submissionMode": "SidecarMode"}


def plan(cluster, *, is_snapshot=False):
    data = cluster.dump().encode()
    if is_snapshot:
        data = run([InputSource("dump", data)], SnapshotOptions(key=b"k" * 32)).data
    decoded = decode([InputSource("cluster.json", data)], with_preferences=True)
    return plan_gangs(decoded, previous=DecodedInput(), policies=PlacementPolicies())


def warnings(report):
    return [problem.message for problem in report.problems if "for good" in problem.message]


def full_cluster(owner):
    cluster = GangCluster("a", "b")
    cluster.add_job("low", 2)
    cluster.cycle()
    if owner:
        own(cluster, "low", owner)
    cluster.add_job("high", spec={"priority": 1})
    return cluster


@pytest.mark.parametrize(
    ("owner", "warning"),
    [
        (None, "no controller"),
        (job(backoffLimit=0), None),
        (job(backoffLimitPerIndex=0), None),
        (job(podFailurePolicy={"rules": [IGNORE, FAIL_JOB]}), None),
        (job(podFailurePolicy=FAILS), "FailJob rule"),
        (job(podFailurePolicy={"rules": [FAIL_ON_1, IGNORE]}), "FailJob rule"),
        (job(podFailurePolicy={"rules": [IGNORE, FAIL_ON_1]}), None),
        (job({"succeeded": 1}), "no completions"),
        (job({"succeeded": 1}, completions=3), None),
        (job(activeDeadlineSeconds=3600), "activeDeadlineSeconds"),
        (volcano_job({"retryCount": 1}, policies=[RESTART]), None),
        (volcano_job({"retryCount": 2}, policies=[RESTART]), "maxRetry of 3"),
        (volcano_job({"retryCount": 2}), None),
        (volcano_job({}, policies=[{"events": ["*"], "action": "AbortJob"}]), "AbortJob"),
        (volcano_job({}, policies=[RESTART, ON_FAILURE]), "PodFailed is TerminateJob"),
        (pytorch_job("Never"), None),
        (pytorch_job("Never", labels=IN_QUEUE), "restartPolicy of Worker is Never"),
        (pytorch_job("OnFailure", labels=IN_QUEUE), None),
        (pytorch_job("OnFailure", activeDeadlineSeconds=60), "activeDeadlineSeconds"),
        (ray_job(**SIDECAR), None),
        (ray_job(shutdownAfterJobFinishes=False), "set shutdownAfterJobFinishes"),
        (ray_job(shutdownAfterJobFinishes=False, backoffLimit=1, **SIDECAR), None),
    ],
)
@pytest.mark.parametrize("is_snapshot", [False, True])
@pytest.mark.sampled
def test_only_an_eviction_that_may_end_its_victim_is_reported(owner, warning, is_snapshot):
    report = plan(full_cluster(owner), is_snapshot=is_snapshot)

    assert len(report.evictions) == 2
    assert bool(warnings(report)) == bool(warning)
    assert all(warning in message for message in warnings(report))


@pytest.mark.parametrize(("restarts", "is_fatal"), [(0, True), (1, False)])
def test_a_job_set_with_a_restart_left_survives_the_failure_of_its_job(restarts, is_fatal):
    cluster = full_cluster(job(podFailurePolicy=FAILS))
    for name in ("low-0", "low-1"):
        cluster.pods[name]["metadata"]["labels"]["jobset.sigs.k8s.io/jobset-name"] = "set"
    jobs = [{"name": "w", "template": {"spec": cluster.others["low"]["spec"]}}]
    cluster.others["set"] = {
        "apiVersion": "jobset.x-k8s.io/v1alpha2",
        "kind": "JobSet",
        "metadata": {"name": "set", "uid": "set"},
        "spec": {"replicatedJobs": jobs, "failurePolicy": {"maxRestarts": restarts}},
    }

    assert bool(warnings(plan(cluster))) == is_fatal
    assert bool(warnings(plan(cluster, is_snapshot=True))) == is_fatal


@pytest.mark.parametrize(
    ("deadline", "large_priority", "victim"),
    [(None, 0, "small"), (3600, 0, "large"), (3600, 1, "small")],
)
def test_a_job_that_would_end_is_the_last_victim_of_its_priority(deadline, large_priority, victim):
    cluster = GangCluster("a", "b", "c", "d", "e")
    cluster.add_job("small", 2)
    cluster.add_job("large", 3, spec={"priority": large_priority})
    cluster.cycle()
    own(cluster, "small", job(activeDeadlineSeconds=deadline))
    own(cluster, "large", job())
    cluster.add_job("high", spec={"priority": 2})

    assert {item.pod.rpartition("-")[0] for item in plan(cluster).evictions} == {
        f"default/{victim}"
    }
