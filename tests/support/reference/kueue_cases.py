"""Generates cases for Kueue's admission. This module imports nothing of the product.

A case has its own namespace, nodes, flavors, cohorts and queues, so that many run in one cluster.
It submits one job in each round. In some cases one queue is stopped until an extra, last round:
Kueue then takes all its jobs in order, with no race between their submissions.
"""

import copy
import hashlib
import json
import random
from dataclasses import dataclass, field

GROUP = "kueue.x-k8s.io"
GPU = "nvidia.com/gpu"
ROUNDS = 4
SETTINGS = {
    "resources": {
        "excludeResourcePrefixes": ["example.com/free"],
        "transformations": [
            {
                "input": "example.com/share",
                "strategy": "Replace",
                "multiplyBy": GPU,
                "outputs": {"example.com/credit": "500m"},
            }
        ],
    }
}
"""The fields of Kueue's Configuration that all cases run with."""


@dataclass
class Job:
    """A Job or a group of plain pods. `pod_sets` has the number and the spec of equal pods."""

    name: str
    queue: str
    priority: int
    pod_sets: list[tuple[int, dict]]
    minimum: int | None
    objects: list[dict]


@dataclass
class Case:
    """`release` is the stopped ClusterQueue as it is applied in the last round."""

    seed: int
    namespace: str
    objects: list[dict] = field(default_factory=list)
    jobs: list[Job] = field(default_factory=list)
    release: dict | None = None

    @property
    def digest(self):
        content = [self.objects, [job.objects for job in self.jobs], self.release, SETTINGS]
        return hashlib.sha256(json.dumps(content, sort_keys=True).encode()).hexdigest()[:8]

    def submitted(self, number):
        """Return what is applied in a round."""
        if number < ROUNDS:
            return self.jobs[number].objects
        return [self.release] if self.release else []


def priority_classes():
    return [_kueue("WorkloadPriorityClass", f"p{n}") | {"value": n} for n in (1, 2, 3)]


def generate(seed):
    return _Generator(seed).case


def _kueue(kind, name, spec=None, **metadata):
    body = {"apiVersion": f"{GROUP}/v1beta2", "kind": kind, "metadata": {"name": name, **metadata}}
    return body if spec is None else body | {"spec": spec}


def _core(kind, name, **metadata):
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, **metadata}}


class _Generator:
    def __init__(self, seed):
        self.rng = rng = random.Random(seed)
        self.name = name = f"c{seed}"
        self.case = case = Case(seed, name)
        self.pools = ["a", "b", "c"][: rng.choice([1, 2, 2, 3])]
        self.has_credits = self.chance(0.15)
        is_stopped = self.chance(0.25)
        case.objects.append(_core("Namespace", name, labels={"team": "ml"}))
        for pool in self.pools:
            # Jobs that are admitted at once would race for scarce nodes.
            self.add_pool(pool, gpus=64 if is_stopped else rng.choice([4, 8, 16, 16]))
        case.objects.append(_kueue("ResourceFlavor", f"{name}-cpu", {}))
        cohorts = self.add_cohorts()
        queues = [self.cluster_queue(n, rng.choice(cohorts)) for n in range(rng.randint(1, 3))]
        if is_stopped:
            case.release = copy.deepcopy(queues[0])
            case.release["spec"]["stopPolicy"] = "None"
            queues[0]["spec"]["stopPolicy"] = "Hold"
        case.objects += queues
        for number, queue in enumerate(queues):
            spec = {"clusterQueue": queue["metadata"]["name"]}
            if self.chance(0.02):
                spec["stopPolicy"] = "Hold"
            case.objects.append(_kueue("LocalQueue", f"q{number}", spec, namespace=name))
        for number in range(ROUNDS):
            queue = 0 if is_stopped and self.chance(0.6) else rng.randrange(len(queues))
            case.jobs.append(self.job(f"j{number}", "absent" if self.chance(0.01) else f"q{queue}"))

    def chance(self, probability):
        return self.rng.random() < probability

    def add_pool(self, pool, gpus):
        taints = [{"key": "reserved", "value": pool, "effect": "NoSchedule"}] * self.chance(0.25)
        spec = {"nodeLabels": {"pool": pool}, "nodeTaints": taints}
        if taints and self.chance(0.5):
            # Without the flavor's toleration, the nodes would reject the pods.
            spec = spec | {"tolerations": [{"key": "reserved", "operator": "Exists"}]}
        self.case.objects.append(_kueue("ResourceFlavor", f"{self.name}-{pool}", spec))
        amounts = {"cpu": "64", "memory": "256Gi", "pods": "110", GPU: str(gpus)}
        amounts |= {"example.com/share": "999", "example.com/free-nic": "999"}
        node = _core("Node", f"{self.name}-{pool}", labels={"case": self.name, "pool": pool})
        ready = [{"type": "Ready", "status": "True"}]
        status = {"capacity": amounts, "allocatable": amounts, "conditions": ready}
        self.case.objects.append(node | {"spec": {"taints": taints}, "status": status})

    def add_cohorts(self):
        """Return the cohorts that queues may join; the empty name stands for none."""
        shape = self.rng.choice(["none", "implicit", "implicit", "object", "tree", "tree"])
        root = f"{self.name}-root"
        if shape in {"none", "implicit"}:
            return ["" if shape == "none" else root]
        parents = {root: ""} | ({f"{self.name}-{x}": root for x in "xy"} if shape == "tree" else {})
        for name, parent in parents.items():
            spec = {"parentName": parent} if parent else {}
            if self.chance(0.6):
                spec["resourceGroups"] = [self.group([GPU], self.pools, has_limits=bool(parent))]
            self.case.objects.append(_kueue("Cohort", name, spec))
        return list(parents)

    def group(self, resources, pools, *, has_limits):
        amounts = {
            GPU: [0, 2, 4, 4, 6, 8, 8, 12],
            "cpu": [3, 8, 20, 50, 50],
            "pods": [3, 6, 20],
            "example.com/credit": [4, 10, 40],
        }
        flavors = []
        for pool in pools:
            quotas = []
            for resource in resources:
                nominal = self.rng.choice(amounts[resource])
                quota = {"name": resource, "nominalQuota": str(nominal)}
                if has_limits and self.chance(0.3):
                    quota["borrowingLimit"] = str(self.rng.randint(0, 6))
                if has_limits and self.chance(0.3):
                    quota["lendingLimit"] = str(self.rng.randint(0, nominal))
                quotas.append(quota)
            flavors.append({"name": f"{self.name}-{pool}", "resources": quotas})
        return {"coveredResources": resources, "flavors": flavors}

    def cluster_queue(self, number, cohort):
        rng = self.rng
        pools = rng.sample(self.pools, max(1, len(self.pools) - self.chance(0.25)))
        devices = [GPU, *["example.com/credit"] * self.has_credits]
        general = ["cpu", *["pods"] * self.chance(0.15)]
        layout = rng.choices(["together", "apart", "devices only"], [55, 42, 3])[0]
        covered = devices + general if layout == "together" else devices
        groups = [self.group(covered, pools, has_limits=bool(cohort))]
        if layout == "apart":
            groups.append(self.group(general, ["cpu"], has_limits=bool(cohort)))
        selectors = [{}, {"matchLabels": {"team": "ml"}}, {"matchLabels": {"team": "web"}}, None]
        spec = {"resourceGroups": groups}
        if (selector := rng.choices(selectors, [80, 17, 2, 1])[0]) is not None:
            spec["namespaceSelector"] = selector
        if cohort:
            spec["cohortName"] = cohort
        if self.chance(0.3):
            spec["queueingStrategy"] = "StrictFIFO"
        if self.chance(0.35):
            spec["flavorFungibility"] = {"whenCanBorrow": "TryNextFlavor"}
            if self.chance(0.3):
                spec["flavorFungibility"] |= {"preference": "PreemptionOverBorrowing"}
        return _kueue("ClusterQueue", f"{self.name}-q{number}", spec)

    def pod_spec(self, gpus):
        rng = self.rng
        limits = {GPU: str(gpus)}
        if self.has_credits and self.chance(0.7):
            limits["example.com/share"] = str(rng.randint(1, 3))
        if self.chance(0.1):
            limits["example.com/free-nic"] = "1"
        resources = {"limits": limits, "requests": {"cpu": rng.choice(["500m", "1", "2"])}}
        spec = {
            "containers": [{"name": "main", "image": "app", "resources": resources}],
            "restartPolicy": "Never",
            "nodeSelector": {"case": self.name},
        }
        if self.chance(0.1):
            init = {"name": "init", "image": "app", "resources": {"requests": {"cpu": "3"}}}
            spec["initContainers"] = [
                init | ({"restartPolicy": "Always"} if self.chance(0.5) else {})
            ]
        if self.chance(0.6):
            spec["tolerations"] = [{"key": "reserved", "operator": "Exists"}]
        if self.chance(0.15):
            spec["nodeSelector"]["pool"] = rng.choice(self.pools)
        elif self.chance(0.15):
            rule = {
                "key": "pool",
                "operator": rng.choice(["In", "NotIn"]),
                "values": [rng.choice(self.pools)],
            }
            required = {"nodeSelectorTerms": [{"matchExpressions": [rule]}]}
            spec["affinity"] = {
                "nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}
            }
        return spec

    def job(self, name, queue):
        rng = self.rng
        priority = rng.choice([0, 0, 1, 2, 3])
        labels = {f"{GROUP}/queue-name": queue}
        if priority:
            labels[f"{GROUP}/priority-class"] = f"p{priority}"
        if self.chance(0.15):
            pod_sets = [
                (rng.randint(1, 2), self.pod_spec(gpus)) for gpus in rng.sample([1, 2, 4], 2)
            ]
            return Job(
                name, queue, priority, pod_sets, None, self.pod_group(name, labels, pod_sets)
            )
        count, spec = rng.choice([1, 1, 2, 2, 3, 4]), self.pod_spec(rng.choice([1, 1, 2, 2, 4]))
        minimum = rng.randrange(1, count) if count > 1 and self.chance(0.2) else None
        annotations = {f"{GROUP}/job-min-parallelism": str(minimum)} if minimum else {}
        metadata = {
            "name": name,
            "namespace": self.name,
            "labels": labels,
            "annotations": annotations,
        }
        body = {"parallelism": count, "completions": count, "template": {"spec": spec}}
        manifest = {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": body}
        return Job(name, queue, priority, [(count, spec)], minimum, [manifest])

    def pod_group(self, name, labels, pod_sets):
        # The roles name the pod sets. Kueue orders those by a hash of their shape.
        roles = [
            (role, spec) for role, (n, spec) in zip("ab", pod_sets, strict=True) for _ in range(n)
        ]
        size = {f"{GROUP}/pod-group-total-count": str(len(roles))}
        metadata = {"namespace": self.name, "labels": labels | {f"{GROUP}/pod-group-name": name}}
        return [
            _core("Pod", f"{name}-{n}", annotations=size | {f"{GROUP}/role-hash": role}, **metadata)
            | {"spec": spec}
            for n, (role, spec) in enumerate(roles)
        ]
