"""The example's Job resumes after an eviction, although its ranks exit with 0 on SIGTERM."""

import pytest
import yaml

from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.kubelet.configuration import IMAGE
from tests.e2e.support.kubelet.node import KUBELET_USER, node_programs, real_node
from tests.e2e.support.npu_cluster import EXAMPLE
from tests.e2e.support.objects import PODS
from tests.support.harness.polling import eventually

pytestmark = [pytest.mark.linux, pytest.mark.timeout(400)]

JOBS = "/apis/batch/v1/namespaces/default/jobs"
IGNORES_DISRUPTIONS = {
    "podFailurePolicy": {
        "rules": [{"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}]
    },
    # The API server allows no other value beside a podFailurePolicy.
    "podReplacementPolicy": "Failed",
}


@pytest.fixture
def node(planes):
    node_programs()
    with real_node(planes(PlaneOptions(has_controllers=True, users=KUBELET_USER))) as running:
        yield running


def example_job(**spec):
    """Return the Job for kube-scheduler, with a program that exits with 0 at once on SIGTERM."""
    job = yaml.safe_load((EXAMPLE / "training.yaml").read_text())
    job["spec"] |= spec
    pod = job["spec"]["template"]["spec"]
    del pod["schedulerName"], pod["priorityClassName"]
    pod["containers"][0] |= {"image": IMAGE, "resources": {}}
    return job


def started_pods(node):
    """Return the names of the pods that have printed, which they do once they handle SIGTERM."""
    pods = node.plane.request("GET", PODS)["items"]
    return {pod["metadata"]["name"] for pod in pods if node.output(pod, "main")}


def start_and_evict(node, job):
    """Evict all ranks once they run, and wait until their pods are gone."""
    node.plane.create(JOBS, job)
    ranks = job["spec"]["parallelism"]
    names = eventually(lambda: started_pods(node), lambda found: len(found) == ranks, timeout_s=90)
    for name in names:
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
        node.plane.create(f"{PODS}/{name}/eviction", eviction)
    eventually(
        lambda: [pod["metadata"]["name"] for pod in node.plane.request("GET", PODS)["items"]],
        names.isdisjoint,
        timeout_s=90,
    )


def job_status(node):
    return node.plane.request("GET", f"{JOBS}/train")["status"]


def test_the_examples_job_resumes(node):
    job = example_job()
    ranks = job["spec"]["parallelism"]

    start_and_evict(node, job)

    assert "succeeded" not in job_status(node)
    status = eventually(lambda: job_status(node), lambda s: s["ready"] == ranks, timeout_s=90)
    assert (status["failed"], status.get("succeeded", 0)) == (ranks, 0)


def test_with_a_pod_failure_policy_the_job_completes_instead(node):
    job = example_job(**IGNORES_DISRUPTIONS)

    start_and_evict(node, job)

    status = eventually(lambda: job_status(node), lambda s: "completionTime" in s)
    assert (status.get("failed", 0), status["succeeded"]) == (0, job["spec"]["parallelism"])
