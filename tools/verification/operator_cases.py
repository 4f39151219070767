"""Turns a seed and an index into a small cluster, and manifests for the operators to run on it.

Each role of a workload has its own image, by which its pods are counted.
"""

import copy
from collections import Counter
from dataclasses import dataclass
from random import Random

from tools.verification.api import Object, new_object
from tools.verification.clusters import claim_spec, reserved_pools, with_probability
from tools.verification.features import REQUIRED, reserved_pod_spec
from tools.verification.manifest_cases import ManifestCase
from tools.verification.scenario import DISK_DRIVER, GPU, HOSTNAME, Cluster, Workload

NAMESPACE = "research"
FINISHED_NAMESPACE = "finished"
"""Ray's dashboard reports that its jobs have succeeded."""
OPERATOR_KINDS = (
    *("JobSet", "LeaderWorkerSet", "RayCluster", "RayJob", "RayService"),
    *("Job", "StatefulSet", "Service"),
)
KINDS = (*["JobSet"] * 4, "LeaderWorkerSet", "LeaderWorkerSet", "RayJob", "RayJob", "RayCluster", "RayService")  # fmt: skip
UPDATES = {
    "JobSet": ("rerun", "rerun", "nothing", "more replicas", "template"),
    "LeaderWorkerSet": ("nothing", "more replicas", "more replicas", "fewer replicas", "template"),
    "RayJob": ("rerun", "rerun", "nothing", "more replicas", "template"),
    "RayCluster": ("nothing", "more replicas", "more replicas", "fewer replicas", "template"),
    "RayService": ("nothing", "more replicas", "more replicas", "template"),
}
# A length of a name that works, and one that does not.
NAME_LENGTHS = {
    "JobSet": (40, 60),
    "LeaderWorkerSet": (50, 54),
    "RayJob": (47, 48),
    "RayCluster": (53, 54),
    "RayService": (47, 48),
}
STEPS = ("prepare", "train", "evaluate")
SERVE_CONFIG = "applications:\n- name: chat\n  import_path: chat:app\n"


@dataclass(kw_only=True)
class OperatorCase(ManifestCase):
    """A manifest. If it has an `update`, the `earlier` one runs first, and for a "rerun" ends."""

    manifest: Object
    earlier: Object | None = None
    update: str = ""


def generate_operator_cases(seed: int, index: int) -> tuple[Cluster, list[OperatorCase]]:
    rng = Random(f"{seed}/{index}/operators")  # noqa: S311
    cluster = Cluster(name=str(index), pools=reserved_pools(rng)[:2], namespaces={})
    storage = {"provisioner": DISK_DRIVER, "volumeBindingMode": "WaitForFirstConsumer"}
    cluster.objects = [
        new_object("CSIDriver", DISK_DRIVER, spec={"attachRequired": True}),
        new_object("StorageClass", "standard", **storage),
    ]
    if with_probability(rng, 0.4):
        spec = reserved_pod_spec("main", rng.choice((1, 2)))
        cluster.workloads = [
            Workload(kind="Deployment", name="holder", namespace="default", replicas=1, spec=spec)
        ]
    gpus = sum(pool.size * pool.gpus for pool in cluster.pools)
    return cluster, [
        _CaseGenerator(rng, kind, gpus).generate(f"{index}.{position}")
        for position, kind in enumerate(KINDS)
    ]


def stages(manifest: Object) -> list[Counter[str]]:
    """Return the pods that must run together, by image, at each stage of a workload."""
    spec = manifest["spec"]
    if manifest["kind"] == "JobSet":
        return _job_set_stages(spec["replicatedJobs"])
    pods: Counter[str] = Counter()
    if manifest["kind"] == "LeaderWorkerSet":
        group = spec["leaderWorkerTemplate"]
        pods[image_of(group.get("leaderTemplate", group["workerTemplate"]))] += spec["replicas"]
        pods[image_of(group["workerTemplate"])] += spec["replicas"] * (group["size"] - 1)
        return [pods]
    cluster = _ray_cluster_of(spec)
    pods[image_of(cluster["headGroupSpec"]["template"])] = 1
    for group in cluster["workerGroupSpecs"]:
        replicas = min(max(group["replicas"], group["minReplicas"]), group["maxReplicas"])
        pods[image_of(group["template"])] = replicas * group["numOfHosts"]
    if "submitterPodTemplate" in spec:
        pods[image_of(spec["submitterPodTemplate"])] = 1
    return [pods]


def image_of(pod: Object) -> str:
    return pod["spec"]["containers"][0]["image"]


def _job_set_stages(steps: list[Object]) -> list[Counter[str]]:
    """A step runs on, unless another waits for it to complete. Each depends on an earlier one."""
    needs = {step["name"]: step.get("dependsOn", ()) for step in steps}
    awaited = {
        need["name"] for some in needs.values() for need in some if need["status"] == "Complete"
    }
    result: list[Counter[str]] = []
    completed: set[str] = set()
    while True:
        started: set[str] = set()
        pods: Counter[str] = Counter()
        for step in steps:
            reached = {"Ready": started, "Complete": completed}
            if all(need["name"] in reached[need["status"]] for need in needs[step["name"]]):
                started.add(step["name"])
                job = step["template"]["spec"]
                if step["name"] not in completed:
                    pods[image_of(job["template"])] = step["replicas"] * job["parallelism"]
        result.append(pods)
        if len(started) == len(steps):
            return result
        completed |= started & awaited


def _ray_cluster_of(spec: Object) -> Object:
    return spec.get("rayClusterSpec") or spec.get("rayClusterConfig") or spec


class _CaseGenerator:
    """Generates one case. The workload's main role asks for about as many GPUs as there are."""

    def __init__(self, rng: Random, kind: str, cluster_gpus: int) -> None:
        self._rng, self._kind = rng, kind
        self._update = rng.choice(UPDATES[kind]) if with_probability(rng, 0.3) else ""
        self._features = [f"update {self._update}"] if self._update else []
        self._name = "llama"
        if self._has("long name", 0.15):
            self._name = self._name.ljust(rng.choice(NAME_LENGTHS[kind]), "a")
        self._gpus = rng.choice((1, 2, 2, 4, 4))
        share = rng.choice((0.3, 0.5) if self._update else (0.4, 0.6, 0.7, 0.8, 1, 1.2))
        self._pods = min(8, max(1, int(share * cluster_gpus / self._gpus)))

    def generate(self, name: str) -> OperatorCase:
        spec = {
            "JobSet": self._job_set,
            "LeaderWorkerSet": self._leader_worker_set,
            "RayCluster": self._ray_cluster,
            "RayJob": self._ray_job,
            "RayService": self._ray_service,
        }[self._kind]()
        namespace = FINISHED_NAMESPACE if self._update == "rerun" else NAMESPACE
        case = OperatorCase(
            name=name,
            command=f"operators/{self._kind}",
            namespace=namespace,
            features=self._features,
            manifest=new_object(self._kind, self._name, namespace, spec=spec),
            update=self._update,
        )
        if self._update:
            case.earlier = copy.deepcopy(case.manifest)
            self._change(spec)
        case.choose_delivery(self._rng)
        return case

    def _has(self, feature: str, probability: float) -> bool:
        """Decide on a feature that may keep a workload from running, so an update has it seldom."""
        if not with_probability(self._rng, probability / 4 if self._update else probability):
            return False
        self._features.append(feature)
        return True

    def _template(self, role: str, gpus: int, labels: dict[str, str] | None = None) -> Object:
        """`labels` are some that the operator adds to the role's pods."""
        spec = reserved_pod_spec(role, gpus)
        if labels and self._has("anti-affinity", 0.2):
            selector = {"matchLabels": dict([self._rng.choice(list(labels.items()))])}
            term = {"labelSelector": selector, "topologyKey": HOSTNAME}
            spec["affinity"] = {"podAntiAffinity": {REQUIRED: [term]}}
        return {"spec": spec}

    def _claim_template(self, mode: str, templates: list[Object]) -> Object:
        for template in templates:
            mount = {"name": "data", "mountPath": "/data"}
            template["spec"]["containers"][0]["volumeMounts"] = [mount]
        storage_class = "missing" if self._has("missing class", 0.4) else "standard"
        return {"metadata": {"name": "data"}, "spec": claim_spec(storage_class, mode=mode)}

    def _job_set(self) -> Object:
        rng = self._rng
        names = STEPS[: rng.choice((1, 2, 2, 2, 2, 3, 3))]
        steps = [self._step(name) for name in names]
        spec: Object = {"replicatedJobs": steps}
        if self._has("InOrder", 0.12):
            spec["startupPolicy"] = {"startupPolicyOrder": "InOrder"}
        else:
            for before, step in zip(names, steps[1:], strict=False):
                if status := rng.choice(("Complete", "Complete", "Complete", "Ready", "")):
                    step["dependsOn"] = [{"name": before, "status": status}]
                    self._features.append(f"after {status}")
        # The webhook sets this default only at creation, so a patch that drops it is refused.
        if self._update and with_probability(rng, 0.5):
            for step in steps:
                step["template"]["spec"]["completionMode"] = "Indexed"
        job = rng.choice(steps)["template"]["spec"]
        if self._has("no completions", 0.12):
            del job["completions"]
            if self._has("NonIndexed", 0.4):
                job["completionMode"] = "NonIndexed"
        if self._has("claims", 0.25):
            claim = self._claim_template("ReadWriteMany", [job["template"]])
            spec["volumeClaimPolicies"] = [{"templates": [claim]}]
        return spec

    def _step(self, name: str) -> Object:
        pods = self._rng.choice((1, self._pods, self._pods, self._pods))
        replicas = 2 if pods % 2 == 0 and with_probability(self._rng, 0.3) else 1
        # A label's value has at most 63 characters.
        job_name = f"{self._name}-{name}-0"[-63:]
        labels = {
            "job-name": job_name,
            "batch.kubernetes.io/job-name": job_name,
            "jobset.sigs.k8s.io/replicatedjob-name": name,
        }
        template = self._template(name, self._gpus, labels)
        template["spec"]["restartPolicy"] = "Never"
        count = pods // replicas
        job = {"parallelism": count, "completions": count, "template": template}
        return {"name": name, "replicas": replicas, "template": {"spec": job}}

    def _leader_worker_set(self) -> Object:
        rng, size = self._rng, self._rng.choice((2, 2, 3))
        labels = {
            "leaderworkerset.sigs.k8s.io/name": self._name,
            "leaderworkerset.sigs.k8s.io/group-index": "0",
        }
        templates = {"workerTemplate": self._template("worker", self._gpus, labels)}
        if with_probability(rng, 0.6):
            templates["leaderTemplate"] = self._template("leader", rng.choice((0, self._gpus)))
        group: Object = {"size": size, **templates}
        if self._has("claims", 0.35):
            claim = self._claim_template("ReadWriteOnce", list(templates.values()))
            group["volumeClaimTemplates"] = [claim]
        return {
            "replicas": max(1, self._pods // size),
            "startupPolicy": rng.choice(("LeaderCreated", "LeaderReady")),
            "leaderWorkerTemplate": group,
        }

    def _ray_cluster(self) -> Object:
        hosts = 2 if self._pods % 2 == 0 and with_probability(self._rng, 0.3) else 1
        labels = {"ray.io/group": "gpu", "ray.io/node-type": "worker"}
        workers = {
            "groupName": "gpu",
            "replicas": self._pods // hosts,
            "minReplicas": 0,
            "maxReplicas": 10,
            "numOfHosts": hosts,
            "rayStartParams": {},
            "template": self._template("worker", self._gpus, labels),
        }
        if self._has("minimum above maximum", 0.1):
            workers |= {"minReplicas": 2, "maxReplicas": 1}
        elif self._has("replicas above maximum", 0.1):
            workers |= {"replicas": 20, "maxReplicas": workers["replicas"]}
        head = self._template("head", self._rng.choice((0, 0, 0, 1)))
        return {
            "headGroupSpec": {"rayStartParams": {}, "template": head},
            "workerGroupSpecs": [workers],
        }

    def _ray_job(self) -> Object:
        submitter = self._template("submitter", 0)
        submitter["spec"]["restartPolicy"] = "Never"
        spec = {
            "entrypoint": "python train.py",
            "rayClusterSpec": self._ray_cluster(),
            "submitterPodTemplate": submitter,
        }
        if with_probability(self._rng, 0.5):
            spec["shutdownAfterJobFinishes"] = True
        if self._has("time to live", 0.25):
            spec["ttlSecondsAfterFinished"] = 600
        return spec

    def _ray_service(self) -> Object:
        return {
            "serveConfigV2": SERVE_CONFIG,
            # KubeRay would otherwise probe the head pod, which has no address.
            "excludeHeadPodFromServeSvc": True,
            "rayClusterConfig": self._ray_cluster(),
        }

    def _change(self, spec: Object) -> None:
        if self._kind == "JobSet":
            scaled = spec["replicatedJobs"][0]
            template = scaled["template"]["spec"]["template"]
        elif self._kind == "LeaderWorkerSet":
            scaled, template = spec, spec["leaderWorkerTemplate"]["workerTemplate"]
        else:
            scaled = _ray_cluster_of(spec)["workerGroupSpecs"][0]
            template = scaled["template"]
        match self._update:
            case "more replicas":
                scaled["replicas"] += self._rng.choice((1, 1, 3))
            case "fewer replicas":
                scaled["replicas"] = max(1, scaled["replicas"] - 1)
            case "template":
                (container,) = template["spec"]["containers"]
                container["image"] += "-next"
                container["resources"]["limits"][GPU] = str(self._gpus * self._rng.choice((1, 2)))
