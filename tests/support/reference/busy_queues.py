"""Generates clusters whose Kueue queues are nearly full. This module imports nothing of the product.

A cluster has its own namespace, nodes, flavors, cohorts and queues, so that many share a control
plane. A flavor without a topology has one large node, so that Kueue alone decides who starts.
"""

import random

GROUP = "kueue.x-k8s.io"
GPU = "nvidia.com/gpu"
HOST, RACK, BLOCK = "kubernetes.io/hostname", "example.com/rack", "example.com/block"
NODE_GPUS = 8
CPUS_PER_GPU = 8
PRIORITIES = {"low": 10, "normal": 100, "high": 1000}


def shared_objects():
    levels = [{"nodeLabel": label} for label in (BLOCK, RACK, HOST)]
    classes = (_kueue("WorkloadPriorityClass", n) | {"value": v} for n, v in PRIORITIES.items())
    return [_kueue("Topology", "racks", {"levels": levels}), *classes]


def _kueue(kind, name, spec=None, **metadata):
    body = {"apiVersion": f"{GROUP}/v1beta2", "kind": kind, "metadata": {"name": name, **metadata}}
    return body if spec is None else body | {"spec": spec}


class BusyCluster:
    """A cluster's `objects`, and a source of Jobs. With `has_limits`, most Jobs end by themselves."""

    def __init__(self, seed, *, has_limits=False):
        self.rng = rng = random.Random(seed)
        self.name = f"c{seed}"
        self.has_limits = has_limits
        self.submitted = 0
        self.objects = [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": self.name}}]
        self.has_topology = self._chance(0.55)
        sizes = rng.choice([[4], [6], [6], [8], [4, 2], [2, 4], [4, 4]])
        self.flavors = {
            f"{self.name}-{x}": n * NODE_GPUS for x, n in zip("ab", sizes, strict=False)
        }
        self.gpus = sum(self.flavors.values())
        for flavor, gpus in self.flavors.items():
            self._add_flavor(flavor, gpus)
        self.queues = [f"q{n}" for n in range(rng.choice([1, 2, 2, 3, 3]))]
        self.cohorts = self._add_cohorts()
        self.nominal = self._split_quota()
        for queue in self.queues:
            self._add_queue(queue)

    def first_jobs(self):
        """Return Jobs that ask for about all the GPUs. In a cohort, some queues borrow."""
        rng, jobs = self.rng, []
        weights = [rng.choice([1, 2, 8]) for _ in self.queues]
        for flavor, gpus in self.flavors.items():
            unused = {queue: self.nominal[queue][flavor] for queue in self.queues}
            left = gpus - rng.choice([0, 0, 0, 2, 4])
            while left > 1:
                queue = rng.choices(self.queues, weights)[0]
                if not self.cohorts[queue]:
                    queue = max(unused, key=unused.get)
                room = left if self.cohorts[queue] else min(left, unused[queue])
                pods, each = self._shape(room, [(1, 4), (1, 6), (1, 8), (2, 4), (2, 8), (3, 4)])
                jobs.append(self._job(queue, pods, each, [5, 4, 1], limit_s=(110, 140)))
                unused[queue] -= pods * each
                left -= pods * each
        return jobs

    def filler(self, used):
        """Return a Job for the queue that has the most quota left, given each queue's GPUs."""
        unused = {q: sum(self.nominal[q].values()) - used.get(q, 0) for q in self.queues}
        queue = max(unused, key=unused.get)
        room = min(unused[queue], self.gpus - sum(used.values()))
        pods, each = self._shape(room, [(n, each) for n in range(2, 7) for each in (1, 2, 4)])
        return self._job(queue, pods, each, [5, 4, 1], limit_s=(110, 140), is_plain=True)

    def new_job(self):
        rng = self.rng
        pods, each = rng.choice([1, 1, 1, 2, 2, 3, 4]), rng.choice([1, 2, 4, 4, 8, 8])
        if self._chance(0.04):
            pods, each = rng.randint(5, 9), 8
        priorities = [5, 3, 1] if self.has_limits else [2, 4, 4]
        job = self._job(rng.choice(self.queues), pods, each, priorities, limit_s=(10, 20))
        if pods > 1 and self._chance(0.08):
            minimum = str(rng.randrange(1, pods))
            job["metadata"]["annotations"] = {f"{GROUP}/job-min-parallelism": minimum}
        return job

    def withdrawn(self, waiting):
        """Return the waiting jobs that their owners delete, which keeps the queues short."""
        kept = [name for name in sorted(waiting) if self._chance(0.65)][-3:]
        return sorted(set(waiting) - set(kept))

    def _chance(self, probability):
        return self.rng.random() < probability

    def _shape(self, room, shapes):
        fitting = [(pods, each) for pods, each in shapes if pods * each <= room]
        return self.rng.choice(fitting) if fitting else (1, max(room, 1))

    def _add_flavor(self, flavor, gpus):
        spec = {"nodeLabels": {"pool": flavor}}
        if self.has_topology:
            spec["topologyName"] = "racks"
            per_rack = self.rng.choice([2, 2, 3, 4])
            for number in range(gpus // NODE_GPUS):
                rack = number // per_rack
                labels = {RACK: f"{flavor}-r{rack}", BLOCK: f"{flavor}-b{rack // 2}"}
                self._add_node(f"{flavor}{number}", NODE_GPUS, labels | {"pool": flavor})
        else:
            self._add_node(f"{flavor}0", gpus, {"pool": flavor})
        self.objects.append(_kueue("ResourceFlavor", flavor, spec))

    def _add_node(self, name, gpus, labels):
        amounts = {"cpu": str(gpus * CPUS_PER_GPU), "memory": "1Ti", "pods": "110", GPU: str(gpus)}
        ready = [{"type": "Ready", "status": "True"}]
        self.objects.append(
            {
                "apiVersion": "v1",
                "kind": "Node",
                "metadata": {"name": name, "labels": labels | {HOST: name}},
                "status": {"capacity": amounts, "allocatable": amounts, "conditions": ready},
            }
        )

    def _add_cohorts(self):
        """Return each queue's cohort; the empty name stands for none."""
        root = f"{self.name}-root"
        if len(self.queues) == 1 or self._chance(0.1):
            return dict.fromkeys(self.queues, "")
        if self._chance(0.7):
            return dict.fromkeys(self.queues, root)
        left, right = f"{self.name}-left", f"{self.name}-right"
        self.objects.append(_kueue("Cohort", root, {}))
        self.objects += (_kueue("Cohort", name, {"parentName": root}) for name in (left, right))
        return dict(zip(self.queues, [left, self.rng.choice([right, root]), left], strict=False))

    def _split_quota(self):
        """Return each queue's GPUs of each flavor. Only a topology can have less room than quota."""
        nominal = {queue: dict.fromkeys(self.flavors, 0) for queue in self.queues}
        for flavor, gpus in self.flavors.items():
            total = gpus + NODE_GPUS * (self.has_topology and self._chance(0.25))
            for _ in range(total // 4):
                nominal[self.rng.choice(self.queues)][flavor] += 4
        return nominal

    def _add_queue(self, queue):
        rng, cohort = self.rng, self.cohorts[queue]
        flavors = []
        for flavor, gpus in self.nominal[queue].items():
            quota = {"name": GPU, "nominalQuota": str(gpus)}
            if cohort and self._chance(0.15):
                quota["borrowingLimit"] = str(rng.choice([0, 8, 16]))
            if cohort and self._chance(0.1):
                quota["lendingLimit"] = str(gpus // 2)
            cpu = {"name": "cpu", "nominalQuota": str(gpus * CPUS_PER_GPU)}
            flavors.append({"name": flavor, "resources": [quota, cpu]})
        spec = {
            "namespaceSelector": {},
            "resourceGroups": [{"coveredResources": [GPU, "cpu"], "flavors": flavors}],
            "queueingStrategy": "StrictFIFO" if self._chance(0.3) else "BestEffortFIFO",
            "preemption": self._preemption(cohort),
        }
        if cohort:
            spec["cohortName"] = cohort
        if len(flavors) > 1 and self._chance(0.5):
            spec["flavorFungibility"] = {
                "whenCanBorrow": rng.choice(["MayStopSearch", "TryNextFlavor"]),
                "whenCanPreempt": rng.choice(["MayStopSearch", "TryNextFlavor"]),
            }
        name = f"{self.name}-{queue}"
        self.objects.append(_kueue("ClusterQueue", name, spec))
        self.objects.append(
            _kueue("LocalQueue", queue, {"clusterQueue": name}, namespace=self.name)
        )

    def _preemption(self, cohort):
        rng = self.rng
        within = rng.choices(["Never", "LowerPriority", "LowerOrNewerEqualPriority"], [3, 5, 2])[0]
        reclaim = (
            rng.choices(["Never", "LowerPriority", "Any"], [2, 3, 5])[0] if cohort else "Never"
        )
        policy = {"withinClusterQueue": within, "reclaimWithinCohort": reclaim}
        if reclaim != "Never" and self._chance(0.4):
            threshold = {"maxPriorityThreshold": PRIORITIES["low"]} if self._chance(0.5) else {}
            policy["borrowWithinCohort"] = {"policy": "LowerPriority", **threshold}
        return policy

    def _job(self, queue, pods, gpus, priorities, *, limit_s, is_plain=False):
        rng = self.rng
        labels = {
            f"{GROUP}/queue-name": queue,
            f"{GROUP}/priority-class": rng.choices(list(PRIORITIES), priorities)[0],
        }
        cpus = gpus * rng.choice([1, 4, 4, 8])
        resources = {"limits": {GPU: str(gpus)}, "requests": {"cpu": str(cpus)}}
        pod = {
            "containers": [{"name": "main", "image": "app", "resources": resources}],
            "restartPolicy": "Never",
            "terminationGracePeriodSeconds": 0,
        }
        if not is_plain and len(self.flavors) > 1 and self._chance(0.15):
            pod["nodeSelector"] = {"pool": rng.choice(list(self.flavors))}
        annotations = self._topology_request() if self.has_topology and not is_plain else {}
        template = {"metadata": {"annotations": annotations}, "spec": pod}
        spec = {"parallelism": pods, "completions": pods, "suspend": True, "template": template}
        if self.has_limits and self._chance(0.5):
            spec["activeDeadlineSeconds"] = rng.randint(*limit_s)
        elif self.has_limits and self._chance(0.9):
            labels[f"{GROUP}/max-exec-time-seconds"] = str(rng.randint(*limit_s))
        self.submitted += 1
        metadata = {"name": f"j{self.submitted:02}", "namespace": self.name, "labels": labels}
        return {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec}

    def _topology_request(self):
        required, preferred = (f"{GROUP}/podset-{x}-topology" for x in ("required", "preferred"))
        requests = [
            {required: RACK},
            {required: BLOCK},
            {preferred: RACK},
            {f"{GROUP}/podset-unconstrained-topology": "true"},
            {},
        ]
        return self.rng.choices(requests, [8, 3, 4, 1, 4])[0]
