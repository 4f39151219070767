"""Companion mode beside our extender and the real Karpenter, whose NodePool has one type with a T4.

Springtide has the chart's permissions, no DeviceProfile and no hand-written group.
"""

import pytest

from springtide.model.node_labels import INSTANCE_TYPE
from tests.e2e.support.autoscaler.karpenter import CLAIMS, POOLS, create_node_pool, start_karpenter
from tests.e2e.support.autoscaler.sandbox import WAIT_S
from tests.e2e.support.autoscaler.t4_cluster import GPU_ON, WARM, ZERO, T4Cluster, t4_nodes
from tests.e2e.support.objects import PODS, a_pod
from tests.support.harness.polling import eventually

pytestmark = [
    pytest.mark.timeout(900),
    pytest.mark.linux,
    pytest.mark.parametrize("case", [*WARM, *ZERO], ids=str),
]

TYPE_NAME = "g4dn.xlarge"
RESOURCES = {"cpu": "4", "memory": "16Gi", "pods": "29", "nvidia.com/gpu": "1"}
SYSTEM = {"eks.amazonaws.com/nodegroup": "system", INSTANCE_TYPE: "m5.xlarge"}


@pytest.fixture(scope="module")
def plane(shared_sandbox):
    return shared_sandbox.plane


@pytest.fixture(scope="module")
def shared_cluster(shared_sandbox, plane):
    start_karpenter(plane, type_name=TYPE_NAME, resources=RESOURCES)
    requirements = {INSTANCE_TYPE: [TYPE_NAME], "karpenter.sh/capacity-type": ["on-demand"]}
    create_node_pool(plane, "t4", GPU_ON, requirements=requirements)
    eventually(
        lambda: plane.request("GET", f"{POOLS}/t4").get("status", {}).get("conditions", ()),
        lambda items: ("Ready", "True") in {(item["type"], item["status"]) for item in items},
    )
    plane.create("/apis/apps/v1/namespaces/kube-system/daemonsets", device_plugin())
    with t4_nodes(shared_sandbox, SYSTEM):
        yield T4Cluster(shared_sandbox, "karpenter", CLAIMS)


@pytest.fixture
def cluster(shared_cluster, case):
    if case.full_nodes:
        add_full_node(shared_cluster)
    yield shared_cluster
    shared_cluster.reset()
    shared_cluster.plane.request("DELETE", CLAIMS)
    eventually(shared_cluster.requests, lambda names: not names, timeout_s=WAIT_S)


def device_plugin():
    labels = {"app": "hami-device-plugin"}
    pod = {
        "nodeSelector": GPU_ON,
        "tolerations": [{"operator": "Exists"}],
        "containers": [{"name": "device-plugin", "image": "projecthami/hami:v2.10.0"}],
    }
    template = {"metadata": {"labels": labels}, "spec": pod}
    spec = {"selector": {"matchLabels": labels}, "template": template}
    return {"metadata": {"name": "hami-device-plugin"}, "spec": spec}


def add_full_node(cluster):
    """Have Karpenter buy a node for a pod that needs no GPU, and fill its card."""
    cluster.plane.create(PODS, a_pod("first", nodeSelector=GPU_ON))
    eventually(
        lambda: [node["status"]["allocatable"] for node in cluster.gpu_nodes().values()],
        lambda nodes: any("nvidia.com/gpu" in amounts for amounts in nodes),
    )
    cluster.sandbox.wait_for_pods(cluster.add_pods(2))
    cluster.plane.request("DELETE", f"{PODS}/first", {"gracePeriodSeconds": 0})
    cluster.sandbox.created.clear()


def test_karpenter_alone_buys_no_node(cluster, case, report):
    outcome = cluster.add_refused_pods(case.pods, "FailedScheduling", "karpenter")

    report(outcome)
    assert (outcome.bought, outcome.pending) == (0, case.pods)


def test_a_node_pool_gets_the_needed_nodes_without_a_file_and_empties(cluster, case, report):
    cluster.start_springtide()

    outcome = cluster.run_pods(case.pods)

    report(outcome)
    assert (outcome.bought, outcome.pending) == (case.new_nodes, 0)
    cluster.scale_to_zero()
    assert len(cluster.bought) == case.new_nodes


def test_a_node_pool_gets_the_needed_nodes_with_the_output_of_groups(cluster, case, report):
    cluster.start_springtide(f"--filename={cluster.write_groups()}")

    outcome = cluster.run_pods(case.pods)

    report(outcome)
    assert (outcome.bought, outcome.pending) == (case.new_nodes, 0)
    assert len(cluster.requests()) == case.full_nodes + case.new_nodes
