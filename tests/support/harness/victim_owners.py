"""Stored jobs of several kinds, to own the pods of a `GangCluster`."""

import copy

from springtide.wire.k8s.job_tracking import TRACKING_FINALIZER

IGNORE = {"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}
FAIL_JOB = {"action": "FailJob", "onExitCodes": {"operator": "NotIn", "values": [0]}}
FAIL_ON_1 = {"action": "FailJob", "onExitCodes": {"operator": "In", "values": [1]}}
IN_QUEUE = {"kueue.x-k8s.io/queue-name": "team"}
_TEMPLATE = {"spec": {"containers": [{"name": "main", "image": "train:1"}]}}


def job(status=None, **spec):
    return _object("batch/v1", "Job", {"parallelism": 2, "template": _TEMPLATE, **spec}, status)


def volcano_job(status, **spec):
    spec["tasks"] = [{"name": "w", "replicas": 2, "template": _TEMPLATE}]
    return _object("batch.volcano.sh/v1alpha1", "Job", spec, status)


def pytorch_job(restart_policy, labels=None, **run_policy):
    worker = {"replicas": 2, "restartPolicy": restart_policy, "template": _TEMPLATE}
    spec = {"pytorchReplicaSpecs": {"Worker": worker}, "runPolicy": run_policy}
    obj = _object("kubeflow.org/v1", "PyTorchJob", spec)
    obj["metadata"]["labels"] = labels or {}
    return obj


def ray_job(**spec):
    cluster = {"headGroupSpec": {"template": _TEMPLATE}}
    spec = {"shutdownAfterJobFinishes": True, "rayClusterSpec": cluster, **spec}
    return _object("ray.io/v1", "RayJob", spec, {"jobDeploymentStatus": "Running"})


def own(cluster, name, owner):
    """Add the owner under the name of a gang, and mark the gang's pods as its controller would."""
    owner = cluster.others[name] = copy.deepcopy(owner)
    owner["metadata"] |= {"name": name, "uid": name}
    reference = {"kind": owner["kind"], "name": name, "uid": name, "controller": True}
    if owner["kind"] == "RayJob":
        owner["status"]["rayClusterName"] = f"{name}-x2b4c"
        reference |= {"kind": "RayCluster", "name": f"{name}-x2b4c"}
    for rank in range(len(cluster.nodes_of(name))):
        metadata = cluster.pods[f"{name}-{rank}"]["metadata"]
        metadata["ownerReferences"] = [reference]
        metadata["labels"] = {}
        if owner["apiVersion"] == "batch/v1":
            metadata["finalizers"] = [TRACKING_FINALIZER]
        elif owner["kind"] == "PyTorchJob":
            metadata["labels"]["training.kubeflow.org/replica-type"] = "worker"
        elif owner["kind"] == "RayJob":
            metadata["labels"]["ray.io/group"] = "workers" if rank else "headgroup"


def _object(api_version, kind, spec, status=None):
    return {
        "apiVersion": api_version,
        "kind": kind,
        "metadata": {},
        "spec": spec,
        "status": status or {},
    }
