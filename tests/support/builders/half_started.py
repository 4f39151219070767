"""Jobs of which some pods have a node, as their operators create them. The present is noon."""

from tests.support.builders.device_holders import at_noon, custom, on_the_day, owned
from tests.support.builders.gpu_clusters import GPU, plain_node

LWS = "leaderworkerset.sigs.k8s.io"
JOBSET = "jobset.sigs.k8s.io"
FIELDS = {
    "PyTorchJob": "pytorchReplicaSpecs",
    "TFJob": "tfReplicaSpecs",
    "MPIJob": "mpiReplicaSpecs",
    "JAXJob": "jaxReplicaSpecs",
    "XGBoostJob": "xgbReplicaSpecs",
    "PaddleJob": "paddleReplicaSpecs",
}


def nodes(count):
    return [at_noon(plain_node(f"n{index}", {GPU: 8})) for index in range(count)]


def container(gpus=8, env=None, **fields):
    if env:
        fields["env"] = [{"name": name, "value": value} for name, value in env.items()]
    limits = {GPU: str(gpus)} if gpus else {"cpu": "1"}
    return {"name": "main", "image": "app", "resources": {"limits": limits}} | fields


def template(**fields):
    return {"spec": {"containers": [container(**fields)]}}


def member(name, owner, node, labels, *, since="09:00", **fields):
    """Return a pod that has run on its `node`, or has been without one, `since` a time."""
    time = on_the_day(since)
    metadata = {"name": name, "namespace": "default", "uid": name, "creationTimestamp": time}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata | {"labels": labels}}
    pod["spec"] = template(**fields)["spec"]
    scheduled = {"type": "PodScheduled", "status": "True", "lastTransitionTime": time}
    if node:
        pod["spec"]["nodeName"] = node
        conditions = [scheduled, scheduled | {"type": "Ready"}]
        pod["status"] = {"phase": "Running", "startTime": time, "conditions": conditions}
    else:
        conditions = [scheduled | {"status": "False", "reason": "Unschedulable"}]
        pod["status"] = {"phase": "Pending", "conditions": conditions}
    return owned(pod, owner) if owner else pod


def training_job(kind="PyTorchJob", name="train", spec=None, *, fields=None, **roles):
    """Return a job of Kubeflow, and then its pods. Each role lists their nodes, '' for none."""
    roles, fields = roles or {"Master": ["n0"], "Worker": [""]}, fields or {}
    specs = {
        role: {"replicas": len(places), "template": template(**fields)}
        for role, places in roles.items()
    }
    job = custom("kubeflow.org/v1", kind, name, {FIELDS[kind]: specs} | (spec or {}), {})
    objects = [job]
    for role, places in roles.items():
        labels = {
            "training.kubeflow.org/job-name": name,
            "training.kubeflow.org/replica-type": role.lower(),
        }
        for index, node in enumerate(places):
            objects.append(member(f"{name}-{role.lower()}-{index}", job, node, labels, **fields))
    return objects


def child(kind, name):
    """Return enough of an object to own pods."""
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, "uid": name}}


def leader_worker_pods(*groups):
    """Return the pods of the LeaderWorkerSet `llm`. Each group lists their nodes."""
    pods = []
    for group, places in enumerate(groups):
        for index, node in enumerate(places):
            labels = {f"{LWS}/name": "llm", f"{LWS}/group-index": str(group)}
            labels[f"{LWS}/worker-index"] = str(index)
            owner = child("StatefulSet", f"llm-{group}" if index else "llm")
            pods.append(member(f"llm-{group}-{index}", owner, node, labels))
    return pods


def job_pods(name, places, labels=None, **fields):
    """Return the pods of a built-in Job."""
    owner = child("Job", name)
    return [
        member(f"{name}-{index}", owner, node, labels or {}, **fields)
        for index, node in enumerate(places)
    ]


def job_set_pods(role, places, index=0, labels=None, **fields):
    """Return the pods of one Job of the JobSet `train`."""
    labels = {f"{JOBSET}/jobset-name": "train", f"{JOBSET}/replicatedjob-name": role} | (
        labels or {}
    )
    return job_pods(f"train-{role}-{index}", places, labels, **fields)
