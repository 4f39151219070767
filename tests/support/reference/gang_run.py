"""A generated shared cluster over time, and a checker for a gang scheduler's decisions.

Nothing here imports the product. `World` writes API objects and plays the controllers and kubelets;
`Checker` judges by plain counting. All pods of a job are alike, so whether it fits is exact.
"""

import random
from collections import Counter
from dataclasses import dataclass, field
from datetime import UTC, datetime

GPU = "nvidia.com/gpu"
STEP_S = 60
STARVATION_S = 2 * STEP_S
_NODE_CPU = 32
_GROUP_LABEL = "volcano.sh/nodegroup-name"


@dataclass
class Node:
    name: str
    pool: str
    gpus: int
    is_tainted: bool


@dataclass
class Queue:
    name: str
    weight: int
    priority: int
    guarantee: int = 0
    deserved: int = 0
    capability: int | None = None
    is_reclaimable: bool = True
    pool: str = ""

    @property
    def quota(self):
        return max(self.guarantee, self.deserved)


@dataclass(eq=False)
class Job:
    """It ends once its minimum has run for `steps` without a break; a service has None.

    A job that `is_staged` starts with a leader, which then creates the rest of its minimum.
    """

    name: str
    queue: Queue
    priority: int
    size: int
    minimum: int
    gpus: int
    cpu: int
    pool: str
    tolerates: bool
    is_staged: bool
    steps: int | None
    grace: int
    created: int
    progress: int = 0
    has_started: bool = False


@dataclass(eq=False)
class Pod:
    job: Job
    rank: int
    uid: str
    node: str = ""
    started: int = 0
    leaves: int | None = None

    @property
    def is_running(self):
        return bool(self.node) and self.leaves is None


@dataclass
class World:
    rng: random.Random
    nodes: list[Node]
    queues: list[Queue]
    min_run_s: int
    jobs: list[Job] = field(default_factory=list)
    pods: dict[str, Pod] = field(default_factory=dict)
    step: int = 0
    count: int = 0

    @classmethod
    def generate(cls, seed):
        rng = random.Random(seed)
        nodes = [
            Node(f"{pool}{index}", pool, gpus, is_tainted=rng.random() < 0.12)
            for pool, gpus in (("h", 8), ("a", 8), ("t", 4))[: rng.randint(1, 3)]
            for index in range(rng.randint(1, 4))
        ]
        queues, left = [], sum(node.gpus for node in nodes)
        for index in range(rng.randint(1, 4)):
            queue = Queue(f"q{index}", rng.choice([1, 1, 3]), int(rng.random() < 0.15))
            queue.deserved = min(rng.choice([0, 0, 4, 8, 16]), left)
            queue.guarantee = rng.choice([0, 0, queue.deserved // 2, queue.deserved])
            queue.capability = max(16, queue.deserved) if rng.random() < 0.2 else None
            queue.is_reclaimable = rng.random() < 0.85
            queue.pool = rng.choice(nodes).pool if rng.random() < 0.15 else ""
            left -= queue.deserved
            queues.append(queue)
        return cls(rng, nodes, queues, rng.choice([0, 0, 2 * STEP_S]))

    def submit(self, **fixed):
        rng, size = self.rng, self.rng.choice([1, 1, 1, 2, 2, 3, 4])
        self.count += 1
        drawn = {
            "name": f"j{self.count:03}",
            "queue": rng.choice(self.queues),
            "priority": rng.choice([0, 0, 0, 10]),
            "size": size,
            "minimum": rng.choice([size, size, rng.randint(1, size)]),
            "gpus": rng.choice([0, 1, 1, 2, 4, 4, 8, 8]),
            "cpu": rng.choice([1, 1, 1, 4, 20]),
            "pool": rng.choice(["", "", rng.choice(self.nodes).pool]),
            "tolerates": rng.random() < 0.3,
            "is_staged": False,
            "steps": None if rng.random() < 0.1 else rng.randint(2, 8),
            "grace": rng.choice([0, 0, 2]),
            "created": self.step,
        }
        job = Job(**drawn | fixed)
        job.is_staged = job.minimum == job.size > 1 and job.gpus > 0 and rng.random() < 0.2
        self.jobs.append(job)
        return job

    def reconcile(self):
        """Remove the pods that have terminated, and create the missing ones."""
        self.pods = {n: p for n, p in self.pods.items() if p.leaves is None or p.leaves > self.step}
        for job in self.jobs:
            leader = self.pods.get(f"{job.name}-0")
            size = 1 if job.is_staged and not (leader and leader.is_running) else job.size
            for rank in range(job.size):
                name = f"{job.name}-{rank}"
                if rank >= size and name in self.pods:
                    self.remove(name)
                elif rank < size and name not in self.pods:
                    self.count += 1
                    self.pods[name] = Pod(job, rank, f"u{self.count}")

    def remove(self, name):
        pod = self.pods[name]
        if not pod.node:
            del self.pods[name]
        elif pod.leaves is None:
            pod.leaves = self.step + pod.job.grace

    def bind(self, name, node):
        pod = self.pods[name]
        pod.node, pod.started, pod.job.has_started = node, self.step, True

    def end(self, job):
        self.jobs.remove(job)
        self.pods = {name: pod for name, pod in self.pods.items() if pod.job is not job}

    def work(self):
        """Let the jobs run for one step."""
        for job in list(self.jobs):
            job.progress = job.progress + 1 if len(self.running(job)) >= job.minimum else 0
            if job.progress == job.steps:
                self.end(job)

    def running(self, job=None):
        return [pod for pod in self.pods.values() if pod.is_running and job in (None, pod.job)]

    def objects(self):
        pods = (_pod(name, pod) for name, pod in self.pods.items())
        return [*map(_node, self.nodes), *map(_queue, self.queues), *map(_group, self.jobs), *pods]


class Checker:
    """`check` gets a cycle's decisions, as pod names, before they are carried out.

    With `allows_holds`, a job within its quota may wait behind a starved job of its own queue.
    """

    def __init__(self, world, *, allows_holds=False):
        self.world = world
        self._allows_holds = allows_holds
        self.counts = Counter()
        self._owed = []
        self._wronged = Counter()

    def check(self, binds, evictions):
        """`binds` has nodes, and `evictions` the names of the jobs that asked for them."""
        world = self.world
        for name, node in binds.items():
            world.bind(name, node)
        for name, claimant in evictions.items():
            self._check_eviction(world.pods[name], claimant)
        for name in evictions:
            world.remove(name)
        bound, evicted = ({world.pods[name].job for name in names} for names in (binds, evictions))
        for job in bound | evicted:
            least = 1 if job.is_staged else job.minimum
            assert not 0 < len(world.running(job)) < least, f"partial gang: {job}"
        self._check_capacity(binds)
        self._check_debts(binds)
        self._check_quotas()
        self.counts.update(binds=len(binds), evictions=len(evictions))

    def fits(self, job, pods, count=None):
        """Return whether `count` pods of a job, or its minimum, fit beside these pods."""
        world, queue, count = self.world, job.queue, count or job.minimum
        used = self._used(pods)
        free = sum(node.gpus for node in world.nodes) - used.total()
        free -= sum(max(q.guarantee - used[q.name], 0) for q in world.queues if q is not queue)
        room = free if queue.capability is None else min(free, queue.capability - used[queue.name])
        if job.gpus and count * job.gpus > room:
            return False
        slots = 0
        for node in filter(lambda node: _allows(job, node), world.nodes):
            jobs = [pod.job for pod in pods if pod.node == node.name]
            by_cpu = (_NODE_CPU - sum(other.cpu for other in jobs)) // job.cpu
            gpus = node.gpus - sum(other.gpus for other in jobs)
            slots += min(by_cpu, gpus // job.gpus) if job.gpus else by_cpu
        return slots >= count

    def _used(self, pods):
        used = Counter()
        for pod in pods:
            used[pod.job.queue.name] += pod.job.gpus
        return used

    def _is_young(self, pod):
        return (self.world.step - pod.started) * STEP_S < self.world.min_run_s

    def _check_eviction(self, pod, name):
        victim, job = pod.job, next(job for job in self.world.jobs if job.name == name)
        assert not self._is_young(pod), f"evicted before its minimum run time: {pod}"
        if victim.queue is job.queue:
            assert victim.priority < job.priority, f"{job} preempted {victim}"
        else:
            used = self._used(self.world.running())[victim.queue.name]
            assert victim.queue.is_reclaimable, f"{job} reclaimed from {victim}"
            assert not victim.gpus or used > victim.queue.quota, f"reclaimed quota of {victim}"
        self._owed.append((job, pod, self.world.step))

    def _check_capacity(self, binds):
        world = self.world
        nodes = {node.name: node for node in world.nodes}
        for name, node in binds.items():
            jobs = [pod.job for pod in world.pods.values() if pod.node == node]
            assert _allows(world.pods[name].job, nodes[node]), f"{name} must not use {node}"
            assert sum(job.gpus for job in jobs) <= nodes[node].gpus, f"{node} is overfull"
            assert sum(job.cpu for job in jobs) <= _NODE_CPU, f"{node} is overfull"
        used = self._used(world.running())
        for queue in world.queues:
            assert used[queue.name] <= (queue.capability or used.total()), f"{queue} is overfull"

    def _check_debts(self, binds):
        """Soon after an eviction its claimant starts, or a job that outranks it on that node."""
        world = self.world
        started = {(world.pods[name].job, node) for name, node in binds.items()}
        self._owed = [
            (job, victim, step)
            for job, victim, step in self._owed
            if job in world.jobs
            and not any(
                other is job or (node == victim.node and _outranks(other, job, victim.job))
                for other, node in started
            )
        ]
        for job, _, step in self._owed:
            assert world.step - step <= 4, f"an eviction started nothing: {job}"

    def _check_quotas(self):
        """No job within its queue's quota keeps waiting while evicting borrowers would start it."""
        world, running = self.world, self.world.running()
        used, wronged = self._used(running), Counter()
        if any(pod.leaves is not None for pod in world.pods.values()):
            return
        for job in world.jobs:
            pending = [pod for pod in world.pods.values() if pod.job is job and not pod.node]
            count = max(job.minimum - len(world.running(job)), 1)
            waiting = [other for other in world.jobs if other.queue is job.queue]
            ahead = sum(o.gpus * (o.size - len(world.running(o))) for o in waiting if o is not job)
            # Which of a queue's own jobs gets the quota is not judged here.
            if (
                pending
                and job.gpus
                and used[job.queue.name] + ahead + count * job.gpus <= job.queue.quota
            ):
                staying = [pod for pod in running if not self._is_borrowed(pod.job, job, used)]
                if self.fits(job, staying, count) and not self._is_held_back(job):
                    wronged[job] = self._wronged[job] + 1
                    assert wronged[job] <= 3, f"below its quota while it could reclaim: {job}"
        self._wronged = wronged

    def _is_held_back(self, job):
        """Return whether an earlier, starved job of the same queue may hold this job's nodes."""
        world = self.world
        return self._allows_holds and any(
            other.queue is job.queue
            and other.priority >= job.priority
            and (world.step - other.created) * STEP_S >= STARVATION_S
            and len(world.running(other)) < other.minimum
            and any(_allows(other, node) and _allows(job, node) for node in world.nodes)
            and self.fits(other, [])
            for other in world.jobs[: world.jobs.index(job)]
        )

    def _is_borrowed(self, other, job, used):
        """Count only what is beyond doubt: jobs of queues that have no quota, or one job above it."""
        queue, pods = other.queue, self.world.running(other)
        if queue is job.queue or not queue.is_reclaimable or any(map(self._is_young, pods)):
            return False
        peers = [
            o for o in self.world.jobs if o.queue is queue and o.gpus and self.world.running(o)
        ]
        return not queue.quota or (peers[:1] == [other] and used[queue.name] > queue.quota)


def _outranks(other, job, victim):
    if other.queue is job.queue:
        return other.priority > job.priority
    return other.queue is not victim.queue


def _allows(job, node):
    return {job.pool, job.queue.pool} <= {"", node.pool} and (job.tolerates or not node.is_tainted)


def _time(step):
    return datetime.fromtimestamp(step * STEP_S, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def _object(kind, metadata, spec, status=None):
    version = "v1" if kind in {"Node", "Pod"} else "scheduling.volcano.sh/v1beta1"
    parts = {"metadata": metadata, "spec": spec, "status": status or {}}
    return {"apiVersion": version, "kind": kind, **parts}


def _node(node):
    taints = [{"key": "special", "effect": "NoSchedule"}] * node.is_tainted
    metadata = {"name": node.name, "labels": {"pool": node.pool, _GROUP_LABEL: node.pool}}
    allocatable = {"cpu": _NODE_CPU, "memory": "1Ti", "pods": 110, GPU: node.gpus}
    return _object("Node", metadata, {"taints": taints}, {"allocatable": allocatable})


def _queue(queue):
    spec = {"weight": queue.weight, "priority": queue.priority, "deserved": {GPU: queue.deserved}}
    spec |= {"guarantee": {"resource": {GPU: queue.guarantee}}, "reclaimable": queue.is_reclaimable}
    if queue.capability is not None:
        spec["capability"] = {GPU: queue.capability}
    if queue.pool:
        required = {"requiredDuringSchedulingIgnoredDuringExecution": [queue.pool]}
        spec["affinity"] = {"nodeGroupAffinity": required}
    return _object("Queue", {"name": queue.name}, spec)


def _group(job):
    spec = {
        "minMember": 1 if job.is_staged else job.minimum,
        "minResources": {GPU: job.minimum * job.gpus, "cpu": job.minimum * job.cpu},
        "queue": job.queue.name,
    }
    return _object("PodGroup", {"name": job.name, "creationTimestamp": _time(job.created)}, spec)


def _pod(name, pod):
    job = pod.job
    requests = {"cpu": job.cpu, **({GPU: job.gpus} if job.gpus else {})}
    owner = {"kind": "Job" if job.steps else "ReplicaSet", "name": job.name, "uid": job.name}
    metadata = {
        "name": name,
        "uid": pod.uid,
        "annotations": {"scheduling.k8s.io/group-name": job.name},
        "ownerReferences": [owner | {"controller": True}],
        **({} if pod.leaves is None else {"deletionTimestamp": _time(pod.leaves)}),
    }
    resources = {"requests": requests, "limits": requests}
    spec = {
        "containers": [{"name": "main", "image": "app:1", "resources": resources}],
        "schedulerName": "volcano",
        "priority": job.priority,
        "nodeName": pod.node,
        "nodeSelector": {"pool": job.pool} if job.pool else {},
        "tolerations": [{"operator": "Exists"}] * job.tolerates,
    }
    status = {"phase": "Running", "startTime": _time(pod.started)} if pod.node else {}
    return _object("Pod", metadata, spec, status)
