"""Pods that hold devices after their deletion, or after the end of their job."""

import json

import pytest

from tests.support.builders.device_holders import (
    at_noon,
    cloud_node,
    custom,
    finished_ray_job,
    holder,
    on_the_day,
    owned,
)
from tests.support.builders.scale_down import invoke, report_of

NODE = at_noon(cloud_node("a", "p5.48xlarge", 8))
SHUT_DOWN = {"shutdownAfterJobFinishes": True}
FAILED = {"jobDeploymentStatus": "Failed", "jobStatus": "FAILED"}


def faults(*items, node=NODE):
    report = report_of("usage", {"kind": "List", "items": [node, *items]})
    return [item for item in report["waste"] if item["kind"] == "NotRunning"]


def rule(policy, ttl_s=0, **condition):
    rules = [{"policy": policy, "condition": condition | {"ttlSeconds": ttl_s}}]
    return {"deletionStrategy": {"deletionRules": rules}}


def by_outcome(success, failure):
    policies = {"onSuccess": {"policy": success}, "onFailure": {"policy": failure}}
    return {"deletionStrategy": policies, "ttlSecondsAfterFinished": 7200}


@pytest.mark.parametrize(
    ("deleted", "age"),
    [
        ("2026-04-28T01:00:00Z", "3 days"),
        (on_the_day("10:00"), "over an hour"),
        (on_the_day("11:45"), "over 15 minutes"),
        (on_the_day("11:46"), None),
        (on_the_day("18:00"), None),
    ],
)
def test_terminating_pod_is_waste_only_well_after_its_grace_period(deleted, age):
    pod = holder("p", "a", 8)
    pod["metadata"]["deletionTimestamp"] = deleted

    problems = [item["problem"] for item in faults(pod)]

    assert problems == ([f"1 pod is stuck terminating for {age}."] if age else [])


RAY_JOBS = [
    ({}, {}, "set spec.shutdownAfterJobFinishes: true"),
    ({}, FAILED, "set spec.shutdownAfterJobFinishes: true"),
    ({"ttlSecondsAfterFinished": 7200}, {}, "set spec.shutdownAfterJobFinishes: true"),
    ({}, {"endTime": on_the_day("11:55")}, "Delete the RayJob"),
    ({}, {"endTime": on_the_day("11:56")}, None),
    ({}, {"jobDeploymentStatus": "Retrying", "jobStatus": "FAILED"}, None),
    ({}, {"jobDeploymentStatus": "Running"}, None),
    ({}, {"jobDeploymentStatus": "Failed", "jobStatus": "RUNNING"}, None),
    (SHUT_DOWN, {}, "check why its controller"),
    (SHUT_DOWN | {"ttlSecondsAfterFinished": 7200}, {}, None),
    (rule("DeleteWorkers", 7200, jobStatus="SUCCEEDED"), {}, None),
    (rule("DeleteWorkers", 60, jobStatus="SUCCEEDED"), {}, "check why its controller"),
    (rule("DeleteCluster", 7200, jobStatus="SUCCEEDED"), FAILED, "deletionRules"),
    (rule("DeleteCluster", 7200, jobDeploymentStatus="Failed"), FAILED, None),
    (by_outcome("DeleteCluster", "DeleteNone"), {}, None),
    (by_outcome("DeleteCluster", "DeleteNone"), FAILED, "DeleteCluster in spec.deletionStrategy"),
    ({"shutdownAfterJobFinishes": "yes"}, {}, None),
]


@pytest.mark.parametrize(("spec", "status", "remedy"), RAY_JOBS)
def test_cluster_of_a_finished_ray_job_is_waste_unless_it_is_about_to_go(spec, status, remedy):
    items = faults(*finished_ray_job("a", 8, spec, **status))

    assert [item["owner"] for item in items] == (["RayJob/default/tune"] if remedy else [])
    assert all(remedy in item["remedy"] for item in items)


@pytest.mark.parametrize(("spec", "status", "remedy"), RAY_JOBS[:-1])
def test_snapshot_keeps_what_becomes_of_a_ray_cluster(spec, status, remedy):
    items = [NODE, *finished_ray_job("a", 8, spec, **status)]
    snapshot = json.loads(invoke("snapshot", {"kind": "List", "items": items}).stdout)

    remedies = [item["remedy"] for item in report_of("usage", snapshot)["waste"]]

    assert [remedy in text for text in remedies] == ([True] if remedy else [])


def test_ray_job_is_found_without_its_cluster_object():
    job, _, pod = finished_ray_job("a", 8)

    (item,) = faults(job, pod)

    assert item["problem"] == "1 pod is left over after the RayJob has succeeded."


def test_kept_cluster_is_waste_in_a_dump_without_a_time():
    assert faults(*finished_ray_job("a", 8), node=cloud_node("a", "p5.48xlarge", 8))


def test_cluster_that_a_finished_job_only_selected_is_not_waste():
    selector = {"clusterSelector": {"ray.io/cluster": "tune-abcde"}}
    job, cluster, pod = finished_ray_job("a", 8, selector)
    del cluster["metadata"]["ownerReferences"]

    assert not faults(job, cluster, pod)
    assert not faults(job, pod)


@pytest.mark.parametrize(("state", "is_waste"), [("Running", False), ("Complete", True)])
def test_kept_cluster_is_not_waste_while_another_job_runs_on_it(state, is_waste):
    selector = {"clusterSelector": {"ray.io/cluster": "tune-abcde"}}
    guest = custom("ray.io/v1", "RayJob", "guest", selector, {"jobDeploymentStatus": state})

    assert bool(faults(guest, *finished_ray_job("a", 8))) is is_waste


@pytest.mark.parametrize(
    ("condition", "policy", "remedy"),
    [
        ("Succeeded", {}, "set spec.runPolicy.cleanPodPolicy: Running"),
        ("Failed", {"cleanPodPolicy": "None"}, "set spec.runPolicy.cleanPodPolicy: Running"),
        ("Succeeded", {"cleanPodPolicy": "Running"}, "check why its controller"),
        ("Succeeded", {"ttlSecondsAfterFinished": 7200}, None),
        ("Running", {}, None),
    ],
)
def test_worker_of_a_finished_training_job_is_waste(condition, policy, remedy):
    template = {"spec": {"containers": [{"name": "main"}]}}
    spec = {"runPolicy": policy, "mpiReplicaSpecs": {"Worker": {"template": template}}}
    ended = {"type": condition, "status": "True", "lastTransitionTime": on_the_day("11:00")}
    job = custom("kubeflow.org/v2beta1", "MPIJob", "train", spec, {"conditions": [ended]})

    items = faults(job, owned(holder("p", "a", 8), job))

    assert [remedy in item["remedy"] for item in items] == ([True] if remedy else [])
