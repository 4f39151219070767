"""A pool of T4 nodes that HAMi shares, and the autoscalers that may scale it."""

import json

from tests.support.builders.queued_jobs import GPU, api_object, batch_job
from tests.support.builders.statuses import at, stored_pod, warning

MEMORY = "nvidia.com/gpumem"
CORES = "nvidia.com/gpucores"
CARD_MIB = 15360
AKS = "kubernetes.azure.com/agentpool"
KARPENTER = "karpenter.sh/nodepool"


def _containers(limits):
    return [{"name": "main", "image": "app", "resources": {"limits": {GPU: 1, **limits}}}]


def used_node(*used_mib, pool="t4", label=AKS, advertises=False):
    """Return the node `POOL-0`, and a pod on each of its cards."""
    name, cards = f"{pool}-0", len(used_mib)
    amounts = {"cpu": "32", "memory": "128Gi", "pods": "110", GPU: str(10 * cards)}
    if advertises:
        amounts |= {MEMORY: str(CARD_MIB * cards), CORES: str(100 * cards)}
    card = {"count": 10, "devmem": CARD_MIB, "devcore": 100, "type": "NVIDIA T4", "health": True}
    devices = [card | {"id": f"GPU-{name}-{index}", "index": index} for index in range(cards)]
    ready = [{"type": "Ready", "status": "True"}]
    node = api_object(
        "v1",
        "Node",
        name,
        status={"capacity": amounts, "allocatable": amounts, "conditions": ready},
        labels={"kubernetes.io/hostname": name, label: pool},
        annotations={"hami.io/node-nvidia-register": json.dumps(devices)},
    )
    objects = [node]
    for index, mib in enumerate(used_mib):
        pod = shared_pod({MEMORY: mib}, name=f"old-{pool}-{index}", node=name)
        pod["metadata"]["annotations"] = {
            "hami.io/vgpu-devices-allocated": f"GPU-{name}-{index},NVIDIA,{mib},0:;",
            "hami.io/vgpu-node": name,
        }
        objects.append(pod)
    return objects


def shared_pod(limits, *, name="new", node=""):
    containers = _containers(limits)
    return stored_pod(
        name, node=node, owner=name, containers=containers, schedulerName="hami-scheduler"
    )


def shared_job(limits, pods=1):
    return batch_job("new", pods, containers=_containers(limits))


def stock_status(minutes=1, **fields):
    status = {
        "autoscalerStatus": "Running",
        "clusterWide": {"health": {"status": "Healthy", "lastProbeTime": at(minutes)}},
    }
    metadata = {"name": "cluster-autoscaler-status", "namespace": "kube-system"}
    data = {"status": json.dumps(status | fields)}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}


def companion_status(pool="t4", *, label=AKS, minutes=1, **fields):
    """Return the status of a companion whose only group has another name than its pool."""
    group = {
        "name": f"shared-{pool}",
        "maxSize": 8,
        "nodeNames": [f"{pool}-0"],
        "template": {"labels": {label: pool}},
    }
    document = {"apiVersion": "springtide.io/v1alpha1", "kind": "NodeGroups", "groups": [group]}
    status = stock_status(minutes, writer="springtide", **fields)
    status["metadata"]["name"] = "springtide-autoscaler-status"
    published = {"version": 1, "isCompanion": True, "objects": [document]}
    status["data"]["groups"] = json.dumps(published)
    return status


def normal_event(pod, reason, message, *, minutes=1, component="cluster-autoscaler"):
    event = warning(pod, reason, message, minutes=minutes, component=component)
    return event | {"type": "Normal", "metadata": {"name": reason.lower(), "namespace": "default"}}


def stock_refusal(pod, minutes=1):
    message = f"pod didn't trigger scale-up: 1 Insufficient {MEMORY}"
    return normal_event(pod, "NotTriggerScaleUp", message, minutes=minutes)
