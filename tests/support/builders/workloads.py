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
_DEVICES = {"resources": resources(2)}
_NIM = {"image": {"repository": "app"}, "storage": {"emptyDir": {}}, "replicas": 2, **_DEVICES}
_CLIQUES = [
    {"name": name, "spec": {"replicas": 1, "podSpec": template(gpus)["spec"]}}
    for name, gpus in (("master", 1), ("worker", 2))
]
_SCALING_GROUPS = [{"name": "g", "replicas": 2, "cliqueNames": ["worker"]}]
_COMPONENT = {"name": "llm", "multinode": {"nodeCount": 3}, "podTemplate": template(2)}
_PATTERN = {"size": 3, "templateRef": {"name": "base"}, "leaderTemplatePatch": template(1)}
_ROLE_GROUP = {
    "roleTemplates": [{"name": "base", "template": template(2)}],
    "roles": [{"name": "llm", "leaderWorkerPattern": _PATTERN}],
}
_SERVING_ROLE = {
    "name": "llm",
    "entryTemplate": template(1),
    "workerReplicas": 2,
    "workerTemplate": template(2),
}
_SPARK = {
    "driver": {"memory": "2g"},
    "executor": {"instances": 2, "gpu": {"name": GPU, "quantity": 2}},
}
REPLICATED = {
    "Rollout": "argoproj.io/v1alpha1",
    "CloneSet": "apps.kruise.io/v1alpha1",
    "DeploymentConfig": "apps.openshift.io/v1",
    "Notebook": "kubeflow.org/v1",
    "Sandbox": "agents.x-k8s.io/v1alpha1",
}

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
        manifest(
            "serving.kserve.io/v1alpha2",
            "LLMInferenceService",
            {
                "model": {"uri": "hf://example/chat"},
                "parallelism": {"data": 6, "dataLocal": 2},
                "template": template(1)["spec"],
                "worker": template(2)["spec"],
                "router": {"scheduler": {}},
            },
        ),
        manifest("apps.nvidia.com/v1alpha1", "NIMService", _NIM),
        manifest(
            "apps.nvidia.com/v1alpha1",
            "NIMPipeline",
            {"services": [{"name": "worker", "enabled": True, "spec": _NIM}]},
        ),
        manifest(
            "orchestration.aibrix.ai/v1alpha1",
            "StormService",
            {"template": {"spec": {"roles": _TASKS}}},
        ),
        manifest(
            "orchestration.aibrix.ai/v1alpha1",
            "RayClusterFleet",
            {"strategy": {"type": "Recreate"}, "template": {"spec": _RAY}},
        ),
        manifest(
            "production-stack.vllm.ai/v1alpha1",
            "VLLMRuntime",
            {"deploymentConfig": {"replicas": 2, "resources": {"gpu": "2", "gpuType": GPU}}},
        ),
        manifest(
            "disaggregatedset.x-k8s.io/v1",
            "DisaggregatedSet",
            {"roles": [{"name": "llm", "spec": {"leaderWorkerTemplate": _GROUP}}]},
        ),
        manifest(
            "grove.io/v1beta1",
            "PodCliqueSet",
            {
                "replicas": 1,
                "template": {"cliques": _CLIQUES, "podCliqueScalingGroups": _SCALING_GROUPS},
            },
        ),
        manifest("nvidia.com/v1beta1", "DynamoGraphDeployment", {"components": [_COMPONENT]}),
        manifest("workloads.x-k8s.io/v1alpha2", "RoleBasedGroup", _ROLE_GROUP),
        manifest(
            "workload.serving.volcano.sh/v1alpha1",
            "ModelServing",
            {"schedulerName": "default-scheduler", "template": {"roles": [_SERVING_ROLE]}},
        ),
        manifest("sparkoperator.k8s.io/v1beta2", "SparkApplication", _SPARK),
        *(
            manifest(
                version, kind, {"podTemplate" if kind == "Sandbox" else "template": template(2)}
            )
            for kind, version in REPLICATED.items()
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
    "LLMInferenceService": {"w-leader-0": 1, "w-router-0": 0, **WORKERS},
    "NIMService": {"w-0": 2, "w-1": 2},
    "NIMPipeline": WORKERS,
    "RayClusterFleet": {"w-head-0": 1, **WORKERS},
    "VLLMRuntime": {"w-0": 2, "w-1": 2},
    **{
        kind: {"w-llm-0": 1, "w-llm-worker-0": 2, "w-llm-worker-1": 2}
        for kind in ("DisaggregatedSet", "RoleBasedGroup", "ModelServing")
    },
    "DynamoGraphDeployment": {"w-llm-0": 2, "w-llm-worker-0": 2, "w-llm-worker-1": 2},
    "SparkApplication": {"w-driver-0": 0, "w-executor-0": 2, "w-executor-1": 2},
    **{kind: {"w-0": 2} for kind in REPLICATED},
}
