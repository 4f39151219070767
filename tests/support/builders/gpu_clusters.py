"""API objects for clusters that mix stock device plugins, HAMi and DRA."""

import copy
import json

from springtide.wire.hami import register
from tests.support.builders.manifests import api_object, scheduler_config
from tests.support.builders.records import REGISTRATION, card

GPU = "nvidia.com/gpu"
GPU_MEMORY = "nvidia.com/gpumem"
MIG = "nvidia.com/mig-1g.10gb"
HAMI = "hami-scheduler"
HAMI_CONFIG = scheduler_config(
    profiles=[{"schedulerName": HAMI}],
    extenders=[
        {
            "urlPrefix": "https://hami.invalid",
            "filterVerb": "filter",
            "managedResources": [
                {"name": name, "ignoredByScheduler": True}
                for name in (GPU, GPU_MEMORY, "nvidia.com/gpucores")
            ],
        }
    ],
)


def plain_node(name, resources=None, labels=None):
    """Return a ready node whose pool is its name up to the first dash."""
    amounts = {"cpu": "32", "memory": "128Gi", "pods": "110", **_quantities(resources or {})}
    status = {
        "capacity": amounts,
        "allocatable": amounts,
        "conditions": [{"type": "Ready", "status": "True"}],
    }
    labels = {"kubernetes.io/hostname": name, "pool": name.partition("-")[0], **(labels or {})}
    return api_object("Node", name, labels=labels, annotations={}) | {"spec": {}, "status": status}


def hami_node(name, cards, *, is_down=False):
    """Return a node with 24 GiB cards of ten slots each."""
    node = plain_node(name, {GPU: 0 if is_down else 10 * cards})
    node["metadata"]["annotations"] = {
        REGISTRATION: register.encode([card(f"GPU-{name}-{index}") for index in range(cards)]),
        "hami.io/node-handshake": "Requesting_2025-01-01 00:00:00",
    }
    return node


def dra_node(name, cards):
    """Return a node, its ResourceSlice, and the DeviceClass that backs nvidia.com/gpu."""
    version = "resource.k8s.io/v1"
    devices = {
        "driver": "gpu.nvidia.com",
        "nodeName": name,
        "pool": {"name": name, "generation": 1, "resourceSliceCount": 1},
        "devices": [{"name": f"gpu-{index}"} for index in range(cards)],
    }
    return [
        plain_node(name),
        api_object("ResourceSlice", name, version=version) | {"spec": devices},
        api_object("DeviceClass", "gpu", version=version) | {"spec": {"extendedResourceName": GPU}},
    ]


def manifest(name, resources, **spec):
    """Return a pod that no API server has seen."""
    amounts = _quantities(resources)
    container = {
        "name": "main",
        "image": "registry.invalid/app:1",
        "resources": {"requests": amounts, "limits": amounts},
    }
    return api_object("Pod", name, namespace="default") | {
        "spec": {"containers": [container], **spec}
    }


def stored(name, resources, **spec):
    """Return a pod as the API server lists it."""
    pod = manifest(name, resources, **spec)
    pod["metadata"]["uid"] = name
    return pod | {"status": {"phase": "Running" if "nodeName" in spec else "Pending"}}


def node_groups(**pools):
    """Return a NodeGroups document with one group for each pool, given its extra fields."""
    groups = [
        {"name": pool, "maxSize": 50, "nodeSelector": {"matchLabels": {"pool": pool}}, **fields}
        for pool, fields in pools.items()
    ]
    return {"apiVersion": "springtide.io/v1alpha1", "kind": "NodeGroups", "groups": groups}


def _quantities(resources):
    return {name: str(amount) for name, amount in resources.items()}


def own_scheduler():
    """Return the scheduler's ConfigMap as the chart renders it."""
    labels = {"app.kubernetes.io/part-of": "springtide"}
    config_map = api_object("ConfigMap", "extender", namespace="kube-system", labels=labels)
    config = copy.deepcopy(HAMI_CONFIG)
    for resource in config["extenders"][0]["managedResources"]:
        resource["ignoredByScheduler"] = resource["name"] != GPU
    return config_map | {"data": {"scheduler.yaml": json.dumps(config)}}
