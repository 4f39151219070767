"""Nodes with plain GPUs, and pods that kube-scheduler places by its own scores."""

import json
from typing import Any

from springtide.wire.documents import DecodedInput, decode
from springtide.wire.source import InputSource
from tests.support.builders.manifests import SCHEDULER_HEADER

Json = dict[str, Any]

GPU = "nvidia.com/gpu"
HOSTNAME = "kubernetes.io/hostname"
BIN_PACKING = SCHEDULER_HEADER | {
    "profiles": [
        {
            "schedulerName": "default-scheduler",
            "pluginConfig": [
                {
                    "name": "NodeResourcesFit",
                    "args": {"scoringStrategy": {"type": "MostAllocated"}},
                },
                {"name": "PodTopologySpread", "args": {"defaultingType": "List"}},
            ],
        }
    ]
}


def capacity(gpus: int) -> dict[str, str]:
    return {"cpu": str(8 * gpus), "memory": f"{32 * gpus}Gi", "pods": "110", GPU: str(gpus)}


def gpu_node(name: str, gpus: int, **labels: str) -> Json:
    resources = capacity(gpus)
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "labels": {HOSTNAME: name, **labels}},
        "status": {
            "allocatable": resources,
            "capacity": resources,
            "conditions": [{"type": "Ready", "status": "True"}],
        },
    }


def pod_spec(gpus: int, **fields: object) -> Json:
    requests = {"cpu": str(4 * gpus), "memory": f"{16 * gpus}Gi", GPU: str(gpus)}
    resources = {"requests": requests, "limits": {GPU: str(gpus)}}
    return {"containers": [{"name": "main", "image": "app:1", "resources": resources}], **fields}


def gpu_pod(name: str, gpus: int, *, app: str = "", **fields: object) -> Json:
    """Return a stored pod. With `app`, a ReplicaSet that is not in the input owns it."""
    metadata: Json = {"name": name, "namespace": "default", "uid": name}
    if app:
        owner = {"kind": "ReplicaSet", "name": app, "uid": app, "controller": True}
        metadata |= {"labels": {"app": app}, "ownerReferences": [owner]}
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": metadata,
        "spec": pod_spec(gpus, **fields),
        "status": {"phase": "Running" if "nodeName" in fields else "Pending"},
    }


def deployment(name: str, replicas: int, gpus: int, **fields: object) -> Json:
    labels = {"app": name}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name, "namespace": "default"},
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": pod_spec(gpus, **fields)},
        },
    }


def gpu_group(name: str, gpus: int, *, max_size: int = 100, **fields: object) -> Json:
    template = {"capacity": capacity(gpus), "allocatable": capacity(gpus)}
    return {"name": name, "maxSize": max_size, "price": gpus, "template": template, **fields}


def node_groups(*groups: Json) -> Json:
    return {"apiVersion": "springtide.io/v1alpha1", "kind": "NodeGroups", "groups": groups}


def decoded(*documents: Json) -> DecodedInput:
    return decode(
        [
            InputSource(f"in-{n}", json.dumps(document).encode())
            for n, document in enumerate(documents)
        ]
    )
