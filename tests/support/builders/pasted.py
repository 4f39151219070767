"""Text that a user might paste into "What if": manifests for a cluster, some of them broken."""

import copy
import json

import yaml

from tests.support.builders import applied, kueue
from tests.support.builders.manifests import api_object
from tests.support.builders.team_cluster import TEAMS

GPU = applied.GPU


def pasted_text(rng, cluster):
    """Return one to three of `_PARTS`, which may change the objects of the `cluster`."""
    objects = []
    for number in range(rng.randint(1, 3)):
        namespace = rng.choice([*TEAMS, None])
        for item in rng.choice(_PARTS)(rng, f"new-{number}", cluster):
            if namespace and item["kind"] not in _CLUSTER_WIDE:
                item["metadata"].setdefault("namespace", namespace)
            objects.append(item)
    if rng.random() < 0.2:
        text = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}, indent=1)
    else:
        text = yaml.safe_dump_all(copy.deepcopy(item) for item in objects)
    if rng.random() < 0.4:
        text = text.replace(*rng.choice(_DAMAGE), 1)
    return text


def _gpus(rng):
    return rng.choice([1, 1, 2, 4, 8, 64])


def _job(rng, name, _):
    return [applied.job(_gpus(rng), name, parallelism=rng.choice([0, 1, 1, 2, 30]))]


def _queued_job(rng, name, _):
    job = applied.job(_gpus(rng), name, suspend=True)
    job["metadata"]["labels"] = {"kueue.x-k8s.io/queue-name": rng.choice(["new", *TEAMS])}
    return [job, *kueue.queue("new", {"gpu": 8})] if rng.random() < 0.5 else [job]


def _cron_job(rng, name, _):
    spec = {"schedule": "0 * * * *", "jobTemplate": {"spec": applied.job(_gpus(rng))["spec"]}}
    return [applied.manifest("batch/v1", "CronJob", spec, name)]


def _service(rng, name, _):
    kind = rng.choice(["Deployment", "StatefulSet"])
    service = applied.service(rng.randint(1, 4), applied.template(_gpus(rng)), kind)
    service["metadata"]["name"] = name
    budget = {"minAvailable": 1, "selector": {"matchLabels": {"app": "w"}}}
    return [service, applied.manifest("policy/v1", "PodDisruptionBudget", budget, name)]


def _pods(rng, name, _):
    spec = applied.template(_gpus(rng))["spec"]
    count = rng.choice([1, 2, 22])
    return [applied.manifest("v1", "Pod", spec, f"{name}-{index}") for index in range(count)]


def _update(rng, name, cluster):
    kinds = "Deployment", "StatefulSet", "Job"
    stored = [item for item in cluster if item["kind"] in kinds]
    if not stored:
        return _job(rng, name, cluster)
    old = rng.choice(stored)
    spec = copy.deepcopy(old["spec"])
    spec["parallelism" if old["kind"] == "Job" else "replicas"] = rng.randint(1, 6)
    names = {key: old["metadata"][key] for key in ("name", "namespace")}
    return [applied.manifest(old["apiVersion"], old["kind"], spec, **names)]


def _with_priority(rng, name, _):
    job = applied.job(_gpus(rng), name, parallelism=3)
    job["spec"]["template"]["spec"]["priorityClassName"] = rng.choice([name, "absent"])
    return [api_object("PriorityClass", name, version="scheduling.k8s.io/v1") | {"value": 900}, job]


def _with_claim(rng, name, _):
    job = applied.job(1, name)
    volume = {"name": "data", "persistentVolumeClaim": {"claimName": rng.choice([name, "absent"])}}
    job["spec"]["template"]["spec"]["volumes"] = [volume]
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    return [applied.manifest("v1", "PersistentVolumeClaim", spec, name), job]


def _with_preference(rng, name, _):
    job = applied.job(_gpus(rng), name)
    term = {"matchExpressions": [{"key": "pool", "operator": "Exists"}]}
    preferred = {
        "preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1, "preference": term}]
    }
    job["spec"]["template"]["spec"]["affinity"] = {"nodeAffinity": preferred}
    return [job]


def _no_workload(rng, name, _):
    quota = applied.manifest("v1", "ResourceQuota", {"hard": {f"requests.{GPU}": 1}}, name)
    return [rng.choice([applied.node(name, 8), quota, api_object("ConfigMap", name)])]


def _unknown_kind(rng, name, _):
    return [applied.manifest("example.com/v1", "Run", applied.job(_gpus(rng))["spec"], name)]


_CLUSTER_WIDE = {"Node", "PriorityClass", "ClusterQueue"}
_PARTS = (
    *(_job, _queued_job, _cron_job, _service, _pods, _update),
    *(_with_priority, _with_claim, _with_preference, _no_workload, _unknown_kind),
)
_DAMAGE = (
    ("limits:", "limits:\n" + " " * 12 + "memory: 80GB"),
    (f"{GPU}: ", f"{GPU}: x"),
    ("containers", "container"),
    ("kind: Job", "kind: Jobb"),
    ("kind: ", "type: "),
    ("kind: ", "kind: ["),
    ("batch/v1", "batch/v9"),
    ("name: new", "name: New_"),
    ("restartPolicy: Never", "restartPolicy: Always"),
)
