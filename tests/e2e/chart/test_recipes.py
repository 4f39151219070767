"""The recipes of "Getting started", run as written with real Helm and kubectl.

The test stands in for the nodes and for AWS. HAMi's chart is installed only if HAMI_CHART names it.
"""

import os
import re
from contextlib import ExitStack

import pytest

from tests.e2e.support.allocations import cards
from tests.e2e.support.helm_cluster import MERGE, doctor, helm_cluster
from tests.e2e.support.node_fleet import running_fleet
from tests.e2e.support.objects import NODES, PODS, phases
from tests.e2e.support.recipes import run_recipe
from tests.support.fakes.aws import fake_aws
from tests.support.fakes.kubernetes.api_objects import FakeNode
from tests.support.fakes.kubernetes.live_fleet import gpu_node
from tests.support.harness.tutorials import ROOT

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(600)]

HAMI_CHART = os.environ.get("HAMI_CHART")
HAMI_INSTALL = re.compile(r"helm install hami hami --repo \S+ --version \S+")


def page(name):
    return (ROOT / f"docs/getting-started/{name}.md").read_text("utf-8")


def test_first_shared_pod(planes, tmp_path):
    local_install = f"helm install hami {HAMI_CHART}" if HAMI_CHART else "true"
    text = HAMI_INSTALL.sub(local_install, page("first-shared-pod"))
    with (
        helm_cluster(planes, namespace="kube-system") as cluster,
        running_fleet(cluster.plane, [gpu_node("gpu-a")]),
    ):
        run_recipe(cluster, text, tmp_path, cluster.run_new_pods, NODE="gpu-a")

        first, second = (cards(cluster.plane, f"{PODS}/{name}") for name in phases(cluster.plane))
        assert first == second
        assert doctor(cluster.plane) == []
        assert "springtide-test" not in str(cluster.get("/apis/rbac.authorization.k8s.io/v1/roles"))


def test_first_autoscaled_job(planes, tmp_path):
    with (
        fake_aws() as aws,
        helm_cluster(planes, namespace="kube-system", has_controllers=True) as cluster,
        running_fleet(cluster.plane, [FakeNode(name="system")]),
        ExitStack() as instances,
    ):
        group = aws.add_group("gpu", max_size=4)
        cluster.variables = {k: v for k, v in os.environ.items() if re.match("AWS_|no_proxy", k)}
        joined = set()

        def step():
            cluster.run_new_pods()
            for instance in launched(group) - joined:
                joined.add(instance)
                instances.enter_context(join(cluster, instance))
            complete_pods(cluster)

        variables = {"GROUP": "gpu", "ROLE_ARN": "arn:aws:iam::123456789012:role/autoscaler"}
        run_recipe(cluster, page("first-autoscaled-job"), tmp_path, step, **variables)

        (pod,) = cluster.get(PODS)["items"]
        assert {pod["spec"]["nodeName"]} == launched(group)
        assert "is forbidden" not in cluster.plane.processes.log("autoscaler").read_text()


def launched(group):
    return {instance.id for instance in group.alive}


def join(cluster, instance):
    capacity = {"cpu": "48", "memory": "186Gi", "pods": "110", "nvidia.com/gpu": "4"}
    spec = {"providerID": f"aws:///us-east-1a/{instance}"}
    cluster.plane.create(NODES, {"metadata": {"name": instance}, "spec": spec})
    return running_fleet(cluster.plane, [FakeNode(name=instance, capacity=capacity)])


def complete_pods(cluster):
    for name, phase in phases(cluster.plane).items():
        if phase == "Running":
            body = {"status": {"phase": "Succeeded"}}
            cluster.plane.request("PATCH", f"{PODS}/{name}/status", body, content_type=MERGE)
