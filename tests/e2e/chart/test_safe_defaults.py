"""Where the real kube-scheduler puts our pods, and a hook that cannot run."""

import json

import pytest

from tests.e2e.support.helm_cluster import helm_cluster
from tests.e2e.support.objects import NODES
from tests.support.harness.polling import eventually
from tools.chart import CHART, DEPLOY

INSTALL = ("install", "springtide", CHART, "--set=image.repository=springtide")
COMPANION = "--set=autoscaler.enabled=true,autoscaler.cloudProvider=placeholder"


@pytest.fixture(scope="module")
def shared(planes):
    with helm_cluster(planes, namespace="kube-system", has_controllers=True) as cluster:
        yield cluster


@pytest.fixture
def cluster(shared):
    yield shared
    shared.helm("uninstall", "springtide", "--no-hooks", "--ignore-not-found", "--wait")
    eventually(lambda: shared.get("/apis/apps/v1/replicasets")["items"], lambda items: not items)
    for path in ("/apis/batch/v1/namespaces/kube-system/jobs", f"{shared.core}/pods", NODES):
        shared.plane.request("DELETE", path, {"gracePeriodSeconds": 0})


def add_node(cluster, name, cpus, labels=(), taints=()):
    amounts = {"cpu": str(cpus), "memory": f"{4 * cpus}Gi", "pods": "110"}
    labels = {"kubernetes.io/hostname": name, "kubernetes.io/os": "linux", **dict(labels)}
    node = {
        "metadata": {"name": name, "labels": labels},
        "spec": {"taints": [{"key": key, "effect": "NoSchedule"} for key in taints]},
        "status": {"capacity": amounts, "conditions": [{"type": "Ready", "status": "True"}]},
    }
    cluster.plane.create(NODES, node)
    eventually(lambda: str(cluster.get(f"{NODES}/{name}")), lambda text: "not-ready" not in text)


@pytest.mark.parametrize("system_nodes", [0, 1, 2])
def test_our_pods_take_gpu_nodes_only_if_there_is_no_system_node(cluster, system_nodes):
    # The node controller remembers a name, and would count its grace period from an earlier case.
    for index in range(system_nodes):
        add_node(cluster, f"system-{system_nodes}{index}", 2, taints=["CriticalAddonsOnly"])
    for index, label in enumerate(("gpu=on", "nvidia.com/gpu.present=true", "accelerator=nvidia")):
        add_node(cluster, f"gpu-{system_nodes}{index}", 96, [label.split("=")])

    cluster.helm(*INSTALL, f"--values={DEPLOY.parent}/examples/shared-cluster/values.yaml")

    pods = eventually(
        lambda: cluster.get(f"{cluster.core}/pods?fieldSelector=spec.nodeName!=")["items"],
        lambda bound: len(bound) == 9,
    )
    places = {(pod["metadata"]["generateName"], pod["spec"]["nodeName"]) for pod in pods}
    assert {node[:-3] for _, node in places} == {"system" if system_nodes else "gpu"}
    assert len(places) == (5 if system_nodes == 1 else 9), "replicas share a node needlessly"


def test_a_cleanup_that_cannot_run_leaves_no_release_and_no_permission(cluster):
    cluster.helm(*INSTALL, COMPANION)

    result = cluster.helm("uninstall", "springtide", "--timeout=5s", check=False)

    assert result.returncode
    assert "springtide-cleanup" in result.stderr
    assert "not found" in cluster.helm("status", "springtide", check=False).stderr
    for path in ("clusterrolebindings", "rolebindings"):
        bindings = cluster.get(f"/apis/rbac.authorization.k8s.io/v1/{path}")
        assert "springtide" not in json.dumps(bindings)
    eventually(lambda: str(cluster.get("/api/v1/namespaces")), lambda t: "placeholders" not in t)
