"""Nodes of a cloud's instance types, and pods that hold their GPUs, running or not."""

from springtide.model.node_labels import EKS_POOL, INSTANCE_TYPE
from tests.support.builders.gpu_clusters import GPU, plain_node, stored

NO_PODS = {"apiVersion": "v1", "kind": "PodList", "items": []}
"""Says that the pods were listed, even if there are none."""
RUNNING = {"running": {}}


def waiting(reason):
    return {"waiting": {"reason": reason}}


def exited(code):
    return {"terminated": {"exitCode": code}}


def cloud_node(name, instance_type, gpus, labels=None):
    """Return a node without GPU labels, whose pool is its name up to the first dash."""
    labels = {INSTANCE_TYPE: instance_type, EKS_POOL: name.partition("-")[0], **(labels or {})}
    return plain_node(name, {GPU: gpus} if gpus else {}, labels)


def holder(name, node, gpus, **states):
    """Return a pod whose container `main` requests the GPUs. `states` may name other containers."""
    pod = stored(name, {GPU: gpus}, nodeName=node)
    (container,) = pod["spec"]["containers"]
    others = [{"name": other} for other in states if other != "main"]
    pod["spec"]["containers"] = [*others, container | {"name": "main"}]
    return with_containers(pod, **states) if states else pod


def with_containers(pod, **states):
    """Return the pod, not ready, with the state of each container."""
    status = {
        "conditions": [{"type": "Ready", "status": "False"}],
        "containerStatuses": [{"name": name, "state": state} for name, state in states.items()],
    }
    return pod | {"status": pod["status"] | status}


def at_noon(node):
    """Return the node with a heartbeat that dates the dump."""
    ready = {"type": "Ready", "status": "True", "lastHeartbeatTime": on_the_day("12:00")}
    return node | {"status": node["status"] | {"conditions": [ready]}}


def on_the_day(time):
    return f"2026-05-01T{time}:00Z"


def owned(child, owner):
    """Return the object with a reference to its controller."""
    reference = {key: owner[key] for key in ("apiVersion", "kind")} | {"controller": True}
    reference |= {key: owner["metadata"][key] for key in ("name", "uid")}
    return child | {"metadata": child["metadata"] | {"ownerReferences": [reference]}}


def custom(api_version, kind, name, spec, status):
    metadata = {"name": name, "namespace": "default", "uid": f"{kind}-{name}"}
    head = {"apiVersion": api_version, "kind": kind, "metadata": metadata}
    return head | {"spec": spec, "status": status}


def finished_ray_job(node, gpus, spec=None, **status):
    """Return the RayJob `tune`, which succeeded at 11:00, its RayCluster and that one's pod."""
    container = {"name": "main", "resources": {"limits": {GPU: gpus}}}
    cluster_spec = {"headGroupSpec": {"template": {"spec": {"containers": [container]}}}}
    status = {
        "jobDeploymentStatus": "Complete",
        "jobStatus": "SUCCEEDED",
        "endTime": on_the_day("11:00"),
        "rayClusterName": "tune-abcde",
    } | status
    spec = {"rayClusterSpec": cluster_spec} | (spec or {})
    job = custom("ray.io/v1", "RayJob", "tune", spec, status)
    cluster = owned(custom("ray.io/v1", "RayCluster", "tune-abcde", cluster_spec, {}), job)
    pod = owned(holder("tune-head", node, gpus), cluster)
    pod["metadata"]["labels"] = {"ray.io/cluster": "tune-abcde", "ray.io/group": "headgroup"}
    return [job, cluster, pod]
