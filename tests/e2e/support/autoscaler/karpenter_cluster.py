"""A stand-in for EKS with the real Karpenter, whose NodePools have one instance type each."""

from contextlib import contextmanager

from springtide.model.node_labels import INSTANCE_TYPE, REGION
from tests.e2e.support.autoscaler.addons import by_name
from tests.e2e.support.autoscaler.karpenter import CLAIMS, POOLS, create_node_pool, start_karpenter
from tests.e2e.support.autoscaler.sandbox import WAIT_S
from tests.e2e.support.autoscaler.t4_cluster import GPU_ON, TOTALS_OF_FOUR, T4Cluster, t4_nodes
from tests.support.harness.polling import eventually

TYPE_NAME = "g4dn.xlarge"
RESOURCES = {"cpu": "4", "memory": "16Gi", "pods": "29", "nvidia.com/gpu": "1"}
DEARER_TYPES = {
    "g4dn.2xlarge": RESOURCES | {"cpu": "8", "memory": "32Gi"},
    "g5.xlarge": RESOURCES,
    "g4dn.12xlarge": {"cpu": "48", "memory": "192Gi", "pods": "234"} | TOTALS_OF_FOUR,
}
SYSTEM = {"eks.amazonaws.com/nodegroup": "system", INSTANCE_TYPE: "m5.xlarge", REGION: "us-east-1"}
WITHOUT_HAMI = {"example.com/gpus": "whole"}
NODE_POOL = "karpenter.sh/nodepool"


class KarpenterCluster(T4Cluster):
    def __init__(self, sandbox):
        super().__init__(sandbox, "karpenter", CLAIMS)

    def reset(self):
        try:
            super().reset()
        finally:
            self.plane.request("DELETE", CLAIMS)
            eventually(self.requests, lambda names: not names, timeout_s=WAIT_S)
            self.plane.request("DELETE", POOLS)


@contextmanager
def karpenter_cluster(sandbox, card_delay_s=1):
    """Yield a cluster that has a system node and both device plugins, but no NodePool yet."""
    plane = sandbox.plane
    start_karpenter(
        plane, type_name=TYPE_NAME, resources=RESOURCES, dearer_types=DEARER_TYPES.items()
    )
    for plugin in (
        device_plugin("hami-device-plugin", "projecthami/hami:v2.10.0", GPU_ON),
        device_plugin("nvidia-device-plugin", "nvcr.io/nvidia/k8s-device-plugin", WITHOUT_HAMI),
    ):
        plane.create("/apis/apps/v1/namespaces/kube-system/daemonsets", plugin)
    with t4_nodes(sandbox, SYSTEM, card_delay_s=card_delay_s):
        yield KarpenterCluster(sandbox)


def add_pool(cluster, name, type_name, labels=GPU_ON, **spec):
    requirements = {INSTANCE_TYPE: [type_name], "karpenter.sh/capacity-type": ["on-demand"]}
    create_node_pool(cluster.plane, name, labels, requirements=requirements, **spec)
    eventually(
        lambda: by_name(cluster.plane, POOLS)[name].get("status", {}).get("conditions", ()),
        lambda items: ("Ready", "True") in {(item["type"], item["status"]) for item in items},
    )


def device_plugin(name, image, node_labels):
    labels = {"app": name}
    pod = {
        "nodeSelector": node_labels,
        "tolerations": [{"operator": "Exists"}],
        "containers": [{"name": "device-plugin", "image": image}],
    }
    template = {"metadata": {"labels": labels}, "spec": pod}
    spec = {"selector": {"matchLabels": labels}, "template": template}
    return {"metadata": {"name": name}, "spec": spec}
