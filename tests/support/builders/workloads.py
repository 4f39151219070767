"""One manifest for each custom workload kind, with the GPUs that each of its pods requests."""

import json

from springtide.wire.documents import decode
from springtide.wire.source import InputSource

GPU = "nvidia.com/gpu"


def resources(gpus):
    return {"limits": {GPU: gpus}}


def template(gpus=1, container="main", **spec):
    return {
        "spec": {
            "containers": [{"name": container, "image": "app", "resources": resources(gpus)}],
            **spec,
        }
    }


def manifest(version, kind, spec, name="w", **metadata):
    return {
        "apiVersion": version,
        "kind": kind,
        "metadata": {"name": name, "namespace": "ml", **metadata},
        "spec": spec,
    }


def as_list(objects):
    return json.dumps({"apiVersion": "v1", "kind": "List", "items": list(objects)})


def read(*objects):
    return decode([InputSource("in.json", as_list(objects).encode())])


def gpus_by_pod(decoded):
    return {
        pod.name: sum(
            q.value()
            for container in pod.spec.containers
            for name, q in container.requests
            if name == GPU
        )
        for pod in decoded.manifests
    }


def _training(version, kind, field):
    roles = {
        "Master": {"template": template(1)},
        "Worker": {"replicas": 2, "template": template(2)},
    }
    return manifest(version, kind, {field: roles})


def replicated_job(name, pods, **spec):
    return {"name": name, "template": {"spec": {"template": pods, **spec}}}


_RAY = {
    "headGroupSpec": {"template": template(1)},
    "workerGroupSpecs": [
        {
            "groupName": "worker",
            "replicas": 5,
            "maxReplicas": 1,
            "numOfHosts": 2,
            "template": template(2),
        },
        {"groupName": "paused", "replicas": 3, "suspend": True, "template": template(8)},
    ],
}
_TASKS = [
    {"name": "master", "replicas": 1, "template": template(1)},
    {"name": "worker", "replicas": 2, "template": template(2)},
]
_JOBS = [
    replicated_job("master", template(1)),
    replicated_job("worker", template(2), parallelism=4, completions=1) | {"replicas": 2},
]
_GROUP = {"size": 3, "leaderTemplate": template(1), "workerTemplate": template(2)}
_PREDICTOR = {"minReplicas": 2, "model": {"modelFormat": {"name": "huggingface"}}}

MANIFESTS = {
    workload["kind"]: workload
    for workload in (
        manifest("batch.volcano.sh/v1alpha1", "Job", {"tasks": _TASKS}),
        _training("mindxdl.gitee.com/v1", "AscendJob", "replicaSpecs"),
        _training("kubeflow.org/v1", "PyTorchJob", "pytorchReplicaSpecs"),
        _training("kubeflow.org/v1", "TFJob", "tfReplicaSpecs"),
        _training("kubeflow.org/v2beta1", "MPIJob", "mpiReplicaSpecs"),
        _training("kubeflow.org/v1", "XGBoostJob", "xgbReplicaSpecs"),
        _training("kubeflow.org/v1", "PaddleJob", "paddleReplicaSpecs"),
        _training("kubeflow.org/v1", "JAXJob", "jaxReplicaSpecs"),
        manifest(
            "trainer.kubeflow.org/v1alpha1",
            "TrainJob",
            {"runtimeRef": {"name": "torch"}, "trainer": {"numNodes": 2}},
        ),
        manifest("jobset.x-k8s.io/v1alpha2", "JobSet", {"replicatedJobs": _JOBS}),
        manifest(
            "leaderworkerset.x-k8s.io/v1", "LeaderWorkerSet", {"leaderWorkerTemplate": _GROUP}
        ),
        manifest("ray.io/v1", "RayCluster", _RAY),
        manifest("ray.io/v1", "RayJob", {"rayClusterSpec": _RAY}),
        manifest("ray.io/v1", "RayService", {"rayClusterConfig": _RAY}),
        manifest(
            "serving.kserve.io/v1beta1",
            "InferenceService",
            {"predictor": _PREDICTOR, "transformer": template(1)["spec"]},
        ),
    )
}
_NODES = {"replicatedJobs": [replicated_job("node", template(4, "node"))]}
_FORMATS = {"supportedModelFormats": [{"name": "huggingface", "autoSelect": True}]}
RUNTIMES = (
    manifest(
        "trainer.kubeflow.org/v1alpha1",
        "ClusterTrainingRuntime",
        {"template": {"spec": _NODES}},
        "torch",
    ),
    manifest(
        "serving.kserve.io/v1alpha1",
        "ServingRuntime",
        template(4, "kserve-container", **_FORMATS)["spec"],
        "llm",
    ),
)

WORKERS = {"w-worker-0": 2, "w-worker-1": 2}
EXPECTED = {kind: {"w-master-0": 1, **WORKERS} for kind in MANIFESTS} | {
    "TrainJob": {"w-node-0": 4, "w-node-1": 4},
    "LeaderWorkerSet": {"w-leader-0": 1, **WORKERS},
    "RayCluster": {"w-head-0": 1, **WORKERS},
    "RayJob": {"w-head-0": 1, "w-submitter-0": 0, **WORKERS},
    "RayService": {"w-head-0": 1, **WORKERS},
    "InferenceService": {"w-predictor-0": 4, "w-predictor-1": 4, "w-transformer-0": 1},
}
