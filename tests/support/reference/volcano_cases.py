"""Generates clusters with Volcano's queues, and jobs. This module imports nothing of the product."""

import random

GPU = "nvidia.com/gpu"
VOLCANO = "scheduling.volcano.sh/v1beta1"
PRIORITIES = {"low": 10, "high": 1000}
_ORDER = [{"name": name} for name in ("priority", "gang", "conformance")]
_PLACEMENT = [{"name": name} for name in ("drf", "predicates", "nodeorder")]
_OVERCOMMIT, _PROPORTION = {"name": "overcommit"}, {"name": "proportion"}
_TIGHT = _OVERCOMMIT | {"arguments": {"overcommit-factor": 1.0}}


def _configuration(plugins, actions="enqueue, allocate, backfill"):
    return {"actions": actions, "tiers": [{"plugins": _ORDER}, {"plugins": plugins + _PLACEMENT}]}


DEFAULT = _configuration([_OVERCOMMIT, _PROPORTION])
CONFIGURATIONS = (
    DEFAULT,
    _configuration([_OVERCOMMIT, {"name": "capacity"}]),
    DEFAULT,
    _configuration([_PROPORTION], actions="allocate, backfill"),
    DEFAULT,
    _configuration([_TIGHT, {"name": "capacity", "enableHierarchy": True}]),
    _configuration([_TIGHT, _PROPORTION, {"name": "binpack"}]),
)


class VolcanoCase:
    """A cluster's `configuration`, `nodes` and `queues`, and a source of Volcano Jobs."""

    def __init__(self, seed):
        self.rng = rng = random.Random(seed)
        self.name = f"c{seed}"
        self.configuration = CONFIGURATIONS[seed % len(CONFIGURATIONS)]
        self.nodes = [self._node(number) for number in range(rng.randint(4, 6))]
        self.queues = [self._queue(number) for number in range(rng.choice([1, 2, 2, 3, 3]))]

    def job(self, number):
        rng = self.rng
        pods, gpus = rng.choice([1, 1, 2, 2, 3]), rng.choice([1, 2, 2, 4, 4, 8])
        selector = {}
        if rng.random() < 0.22:
            # A gang for the small pool often fits the cluster's total, but not its nodes.
            pods, gpus, selector = rng.choice([1, 2, 2, 3]), 8, {"pool": "small"}
        cpus = gpus * rng.choice([1, 2, 2, 6])
        resources = {"limits": {GPU: str(gpus)}, "requests": {GPU: str(gpus), "cpu": str(cpus)}}
        pod = {
            "containers": [{"name": "main", "image": "app", "resources": resources}],
            "nodeSelector": selector,
            "restartPolicy": "Never",
            "terminationGracePeriodSeconds": 0,
        }
        minimum = rng.randint(1, pods) if rng.random() < 0.2 else pods
        task = {"name": "w", "replicas": pods, "minAvailable": minimum, "template": {"spec": pod}}
        spec = {
            "schedulerName": "volcano",
            "queue": rng.choice(self.queues)["metadata"]["name"],
            "priorityClassName": rng.choice(["low", "low", "high"]),
            "minAvailable": minimum,
            "maxRetry": 3,
            "tasks": [task],
        }
        metadata = {"name": f"{self.name}j{number}", "namespace": "default"}
        job = {"apiVersion": "batch.volcano.sh/v1alpha1", "kind": "Job", "metadata": metadata}
        return job | {"spec": spec}

    def ended(self, running):
        """Return the running jobs that end now, so that the cluster keeps some room."""
        return self.rng.sample(sorted(running), max(len(running) - self.rng.randint(2, 5), 0))

    def _node(self, number):
        name = f"{self.name}-{number}"
        labels = {"kubernetes.io/hostname": name, "pool": "large" if number else "small"}
        amounts = {"cpu": "48", "memory": "256Gi", "pods": "110", GPU: "8"}
        ready = [{"type": "Ready", "status": "True"}]
        return {
            "metadata": {"name": name, "labels": labels},
            "spec": {"unschedulable": self.rng.random() < 0.08},
            "status": {"capacity": amounts, "allocatable": amounts, "conditions": ready},
        }

    def _queue(self, number):
        rng = self.rng
        spec = {"weight": rng.choice([1, 1, 2, 3]), "parent": "root"}
        if rng.random() < 0.25:
            spec["capability"] = {GPU: str(rng.choice([16, 24]))}
        if rng.random() < 0.2:
            spec["guarantee"] = {"resource": {GPU: str(rng.choice([4, 8]))}}
        metadata = {"name": f"{self.name}-q{number}"}
        return {"apiVersion": VOLCANO, "kind": "Queue", "metadata": metadata, "spec": spec}
