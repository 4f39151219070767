"""Small inputs for `gang simulate`, in which each pod takes a node of eight GPUs."""

import json

from msgspec.structs import replace

from springtide.apps.gang.simulation import SimulationOptions, simulate_once
from springtide.wire.documents import decode
from springtide.wire.source import InputSource

GPUS = {"nvidia.com/gpu": 8}
ONE_DAY = SimulationOptions(
    days=1, churn=0, seed=0, cached_images=3, pull_s=0, variation=0, job_s=0
)


def simulated(*objects, **options):
    """Return the totals of a day, by kind of workload."""
    text = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
    decoded = decode([InputSource("input", text.encode())], with_preferences=True)
    return simulate_once(decoded, replace(ONE_DAY, **options))


def cluster(nodes, params="{}"):
    status = {"allocatable": {"cpu": 8, "pods": 110, **GPUS}}
    config = f"configurations: [{{name: init-params, arguments: {params}}}]"
    return [
        *(_object("v1", "Node", f"n{index}", status=status) for index in range(nodes)),
        _object("scheduling.k8s.io/v1", "PriorityClass", "inference", value=1000),
        _object("v1", "ConfigMap", "springtide-gang", data={"volcano-scheduler.conf": config}),
    ]


def service(*profile):
    annotations = {"springtide.io/daily-replicas": ",".join(map(str, profile))}
    spec = {
        "replicas": max(profile),
        "selector": {"matchLabels": {"app": "serve"}},
        "template": _template("serve", annotations, priorityClassName="inference"),
    }
    return _object("apps/v1", "Deployment", "serve", spec=spec)


def indexed_job(name, size, **spec):
    spec |= {"completionMode": "Indexed", "completions": size, "parallelism": size}
    template = _template(name, {}, restartPolicy="Never")
    return _object("batch/v1", "Job", name, spec={**spec, "template": template})


def volcano_job(name, size, *, minimum=None, annotations=None, **pod):
    task = {"name": "w", "replicas": size, "template": _template(name, annotations or {}, **pod)}
    spec = {"minAvailable": minimum or size, "tasks": [task]}
    return _object("batch.volcano.sh/v1alpha1", "Job", name, spec=spec)


def pytorch_job(name, size):
    spec = {
        "runPolicy": {"schedulingPolicy": {"minAvailable": size}},
        "pytorchReplicaSpecs": {"Worker": {"replicas": size, "template": _template(name, {})}},
    }
    return _object("kubeflow.org/v1", "PyTorchJob", name, spec=spec)


def _template(name, annotations, **spec):
    container = {"name": "main", "image": f"{name}:1", "resources": {"limits": GPUS}}
    return {
        "metadata": {"labels": {"app": name}, "annotations": annotations},
        "spec": {"schedulerName": "springtide-gang", "containers": [container], **spec},
    }


def _object(api, kind, name, **fields):
    return {"apiVersion": api, "kind": kind, "metadata": {"name": name}, **fields}
