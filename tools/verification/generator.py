"""Turns a seed and an index into a cluster with its workloads, and the cases about it."""

from itertools import count
from random import Random

from tools.verification import features
from tools.verification.api import Object
from tools.verification.clusters import generate_cluster, with_probability
from tools.verification.scenario import GPU, PRIORITIES, Case, Cluster, Workload

# A drain changes the cluster, so `consolidate` comes last.
COMMANDS = ("why", "plan", "why", "plan", "headroom", "why", "plan", "why", "plan", "consolidate")
ANY_UTILIZATION = [
    "--scale-down-utilization-threshold=1",
    "--scale-down-gpu-utilization-threshold=1",
]
OPTIMIZE = ["--optimize=cost"]
CONTROLLERS = ("Deployment", "Deployment", "Deployment", "StatefulSet", "Job")


def generate(seed: int, index: int) -> tuple[Cluster, list[Case]]:
    rng = Random(f"{seed}/{index}")  # noqa: S311
    cluster = generate_cluster(rng, str(index))
    return cluster, populate(rng, cluster, WorkloadGenerator(rng, cluster))


def populate(rng: Random, cluster: Cluster, workloads: WorkloadGenerator) -> list[Case]:
    """Give a cluster its running workloads, and return the cases about it."""
    for _ in range(rng.randint(2, 2 + len(cluster.nodes()))):
        kind = "Pod" if with_probability(rng, 0.08) else rng.choice(CONTROLLERS)
        cluster.workloads.append(workloads.generate(kind, rng.randint(1, 3), is_running=True))
    return [
        _case(rng, workloads, f"{cluster.name}.{position}", command)
        for position, command in enumerate(COMMANDS)
    ]


class WorkloadGenerator:
    def __init__(self, rng: Random, cluster: Cluster, first_number: int = 0) -> None:
        self._rng = rng
        self._cluster = cluster
        self._numbers = count(first_number)

    def generate(self, kind: str, replicas: int, *, is_running: bool = False) -> Workload:
        rng, cluster = self._rng, self._cluster
        has_claim = any(pool.has_dra for pool in cluster.pools) and with_probability(rng, 0.25)
        has_gpus = not has_claim and with_probability(rng, 0.55)
        workload = self._plain_workload(kind, replicas, self._resources(has_gpus=has_gpus))
        if has_gpus and with_probability(rng, 0.5):
            workload.spec["tolerations"] = [features.GPU_TOLERATION]
        if has_claim:
            features.claim_devices(rng, cluster, workload)
        self._add_features(workload, is_running=is_running)
        if cluster.namespaces[workload.namespace] == "restricted" and with_probability(rng, 0.8):
            features.harden(workload)
        return workload

    def _plain_workload(self, kind: str, replicas: int, resources: Object) -> Workload:
        rng, cluster = self._rng, self._cluster
        container = features.new_container("main", resources)
        workload = Workload(
            kind=kind,
            name=f"{rng.choice(('chat', 'embed', 'rank', 'train'))}{next(self._numbers)}",
            namespace=rng.choice(list(cluster.namespaces)),
            replicas=1 if kind == "Pod" else replicas,
            # Without a grace period, a deletion needs no kubelet.
            spec={"containers": [container], "terminationGracePeriodSeconds": 0},
        )
        if kind == "Job":
            workload.spec["restartPolicy"] = "Never"
        if kind == "StatefulSet" and with_probability(rng, 0.7):
            workload.controller_spec["podManagementPolicy"] = "Parallel"
        return workload

    def _resources(self, *, has_gpus: bool) -> Object:
        rng = self._rng
        gpus = {GPU: rng.choice((1, 1, 1, 1, 2, 2, 4, 8))} if has_gpus else {}
        cpus = rng.choice((1, 2, 4, 7, 11) if has_gpus else (0.25, 0.5, 1, 1, 2, 3, 4, 7))
        memory = f"{int(cpus * rng.choice((1024, 2048, 4096)))}Mi"
        amounts = {"cpu": f"{int(cpus * 1000)}m", "memory": memory}
        requests, limits = rng.choice(
            (
                (amounts | gpus, amounts),
                (amounts | gpus, amounts),
                (amounts, {"memory": memory}),
                (amounts, {}),
                ({}, amounts),
                ({}, {}),
            )
        )
        sides = {"requests": dict(requests), "limits": limits | gpus}
        return {side: values for side, values in sides.items() if values}

    def _add_features(self, workload: Workload, *, is_running: bool) -> None:
        candidates = [feature for feature in features.FEATURES if workload.kind in feature.kinds]
        weights = [
            feature.running_weight if is_running else feature.manifest_weight
            for feature in candidates
        ]
        chosen = self._rng.choices(candidates, weights, k=self._rng.choice((0, 1, 1, 2, 2, 3)))
        for feature in dict.fromkeys(chosen):
            feature.edit(self._rng, self._cluster, workload)
            workload.features.append(feature.edit.__name__)


def _case(rng: Random, workloads: WorkloadGenerator, name: str, command: str) -> Case:
    case = Case(name=name, command=command)
    match command:
        case "why":
            kind = "Pod" if with_probability(rng, 0.6) else rng.choice(CONTROLLERS)
            case.workloads = [workloads.generate(kind, rng.randint(1, 3))]
        case "plan":
            case.workloads = [
                workloads.generate(rng.choice(("Pod", *CONTROLLERS)), rng.randint(1, 4))
                for _ in range(rng.choice((1, 1, 2, 2, 3)))
            ]
            case.workloads.sort(key=_queue_order)
            case.flags = OPTIMIZE if with_probability(rng, 0.3) else []
            case.is_applied = with_probability(rng, 0.25)
        case "headroom":
            case.workloads = [workloads.generate("Deployment", 1)]
        case _:
            case.flags = rng.choice(([], ANY_UTILIZATION, ANY_UTILIZATION, OPTIMIZE))
    return case


def _queue_order(workload: Workload) -> tuple[int, int, str, str]:
    """Sort workloads in the order that the manual says a plan assumes for their arrival."""
    priority = PRIORITIES.get(workload.spec.get("priorityClassName"), 0)
    return -priority, workload.replicas, workload.namespace, workload.name
