"""The example's Job resumes after an eviction, although its ranks exit with 0 on SIGTERM."""

import sys

import pytest
import yaml

from tests.e2e.support.commands import PlaneOptions
from tests.e2e.support.kubelet.configuration import IMAGE, NODE
from tests.e2e.support.kubelet.node import KUBELET_USER, node_programs, real_node
from tests.e2e.support.npu_cluster import EXAMPLE
from tests.e2e.support.objects import PODS
from tests.e2e.support.rbac import grant
from tests.e2e.support.volcano_cluster import USERS, chart_permissions
from tests.support.harness.polling import eventually
from tests.support.harness.ports import free_port

pytestmark = [pytest.mark.linux, pytest.mark.timeout(400)]

JOBS = "/apis/batch/v1/namespaces/default/jobs"
GPU = "nvidia.com/gpu"


@pytest.fixture
def node(planes):
    node_programs()
    with real_node(
        planes(PlaneOptions(has_controllers=True, users=KUBELET_USER | USERS))
    ) as running:
        yield running


def example_job():
    """Return the Job with a program that exits with 0 at once on SIGTERM."""
    job = yaml.safe_load((EXAMPLE / "training.yaml").read_text())
    job["spec"]["template"]["spec"]["containers"][0]["image"] = IMAGE
    return job


def start_scheduler(plane):
    """Give the node the GPUs of two ranks, and run `gang run`."""
    gpus = {"capacity": {GPU: "16"}, "allocatable": {GPU: "16"}}
    plane.patch(f"/api/v1/nodes/{NODE}/status", {"status": gpus})
    for item in yaml.safe_load_all((EXAMPLE / "preempt.yaml").read_text()):
        plane.create("/apis/scheduling.k8s.io/v1/priorityclasses", item)
    grant(plane, chart_permissions(plane.layout.folder, "--set=gang.faultRetries=false"))
    flags = [f"--kubeconfig={plane.kubeconfig('run')}", f"--address=127.0.0.1:{free_port()}"]
    plane.processes.start("gang", [sys.executable, "-m", "springtide", "gang", "run", *flags])


def started_pods(node):
    """Return the names of the pods that have printed, which they do once they handle SIGTERM."""
    pods = node.plane.request("GET", PODS)["items"]
    return {pod["metadata"]["name"] for pod in pods if node.output(pod, "main")}


def test_the_examples_job_resumes_after_a_peak(node):
    plane, job = node.plane, example_job()
    start_scheduler(plane)
    plane.create(JOBS, job)
    first = eventually(lambda: started_pods(node), lambda found: len(found) == 2, timeout_s=90)

    spec = job["spec"]["template"]["spec"] | {"priorityClassName": "inference"}
    plane.create(PODS, {"metadata": {"name": "chat"}, "spec": spec})
    eventually(lambda: started_pods(node), {"chat"}.__eq__)
    plane.request("DELETE", f"{PODS}/chat")

    eventually(lambda: started_pods(node) - first - {"chat"}, lambda found: len(found) == 2)
    status = plane.request("GET", f"{JOBS}/train")["status"]
    assert (status.get("failed", 0), status.get("succeeded", 0)) == (0, 0)
