"""The real Cluster Autoscaler counts a filler only while it takes the anchor's node for upcoming."""

import time

import msgspec
import pytest

from springtide.edge.providers.companion import CompanionGroup
from springtide.edge.providers.placeholder_pods import (
    OwnedPod,
    anchor_pod,
    filler_pod,
    placeholder_pod,
)
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
from springtide.wire.providers.config import PlaceholderConfig
from tests.e2e.support.autoscaler.addons import by_name
from tests.e2e.support.autoscaler.cluster_autoscaler import (
    register_nodes_like_a_kubelet,
    start_cluster_autoscaler,
)
from tests.e2e.support.autoscaler.sandbox import running_sandbox
from tests.support.harness.polling import eventually

pytestmark = pytest.mark.cluster_autoscaler

OWN_PODS = "/api/v1/namespaces/kube-system/pods"
GROUP = CompanionGroup(NodeGroup(name="gpu", max_size=9), {"pool": "gpu"})
CONFIG = PlaceholderConfig()
AMOUNTS = {"cpu": "8", "memory": "32Gi", "pods": "110"}
TEMPLATE = {
    "apiVersion": "v1",
    "kind": "Node",
    "metadata": {"name": "template", "labels": {"pool": "gpu", "accelerator": "nvidia"}},
    "status": {"capacity": AMOUNTS, "allocatable": AMOUNTS},
}
SCANS_S = 12
"""Several scans, after the seconds for which Cluster Autoscaler ignores new pods."""


def settled_size(sandbox):
    time.sleep(SCANS_S)
    return len(sandbox.nodes())


@pytest.mark.parametrize("awaits_gpus", [True, False])
def test_filler_lets_a_placeholder_buy_its_node_and_buys_none_itself(tmp_path, awaits_gpus):
    with running_sandbox(tmp_path, has_extender=False) as sandbox:
        plane = sandbox.plane
        register_nodes_like_a_kubelet(plane)
        label = "accelerator" if awaits_gpus else "unknown"
        gpus = {"gpuLabelKey": label, "availableGPUTypes": {"nvidia": {}}}
        start_cluster_autoscaler(plane, [TEMPLATE], "--scan-interval=1s", gpuConfig=gpus)
        plane.create(OWN_PODS, placeholder_pod(GROUP, [], CONFIG))
        sandbox.wait_for_nodes(1)
        plane.request("DELETE", OWN_PODS, {"gracePeriodSeconds": 0})
        (node,) = (Node(name=k, uid=v["metadata"]["uid"]) for k, v in sandbox.nodes().items())

        plane.create(OWN_PODS, placeholder_pod(GROUP, [node], CONFIG))
        assert settled_size(sandbox) == (1 if awaits_gpus else 2)

        anchor = msgspec.convert(plane.create(OWN_PODS, anchor_pod(node, CONFIG)), OwnedPod)
        filler = plane.create(OWN_PODS, filler_pod(anchor, GROUP, [node], CONFIG))["metadata"][
            "name"
        ]
        assert settled_size(sandbox) == 2

        card = {"nvidia.com/gpu": "1"}
        for name in sandbox.nodes():
            status = {"status": {"capacity": card, "allocatable": card}}
            plane.patch(f"/api/v1/nodes/{name}/status", status)
        assert settled_size(sandbox) == 2
        assert "nodeName" not in by_name(plane, OWN_PODS)[filler]["spec"]

        plane.request("DELETE", f"{OWN_PODS}/{anchor.metadata.name}", {"gracePeriodSeconds": 0})
        eventually(lambda: by_name(plane, OWN_PODS), lambda pods: filler not in pods)
