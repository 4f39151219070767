"""Hours in the life of a shared cluster: peaks, drains, updates, and jobs that come and go.

Nothing here imports the product. `History` plays the users, the controllers and the kubelets.
All pods of one history have the same size, so room can be counted in slots.
"""

import random
from collections import Counter
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import partial
from itertools import count

GPU = "nvidia.com/gpu"
START_S = 1_800_000_000
PULL_S = 300
_IMAGE_BYTES = PULL_S * 50_000_000
_EVENTS = 16
_STRATEGIES = ((1, 0), (2, 0), (0, 1), (1, 1), (2, 1), (3, 2))
"""Pairs of `maxSurge` and `maxUnavailable`."""


@dataclass(eq=False)
class Workload:
    """A Deployment if it `is_service`, and otherwise a Job whose pods form a gang.

    A deleted pod leaves after `exit_s`. A Job replaces it `backoff_s` after that, or after the
    deletion if it `replaces_terminating` pods. A Deployment's pod is ready `load_s` after its start,
    unless its revision is `broken`. `sizes` has the count of each revision's ReplicaSet.
    """

    name: str
    uid: str
    size: int
    created_s: int
    grace_s: int
    exit_s: int
    backoff_s: int = 0
    replaces_terminating: bool = False
    is_service: bool = False
    is_suspended: bool = False
    is_gated: bool = False
    revision: int = 0
    surge: int = 1
    unavailable: int = 0
    load_s: int = 0
    broken: set[int] = field(default_factory=set)
    sizes: dict[int, int] = field(default_factory=dict)
    scaled_to: int = 0
    resumes_s: int = 0


@dataclass(eq=False)
class Pod:
    workload: Workload
    name: str
    rank: int
    revision: int
    created_s: int
    node: str = ""
    started_s: int = 0
    deleted_s: int = 0
    is_victim: bool = False
    is_ready: bool = False

    @property
    def is_running(self):
        return bool(self.node) and not self.deleted_s

    def become_ready(self):
        self.is_ready = True

    @property
    def deadline_s(self):
        return self.deleted_s + self.workload.grace_s


@dataclass
class Node:
    is_cordoned: bool = False
    images: set[str] = field(default_factory=set)


class History:
    """`log` has the events so far, for the message of a broken law.

    One that `is_busy_updating` has larger services, and updates them in half of its events.
    """

    def __init__(self, seed, *, is_busy_updating=False):
        self.rng = rng = random.Random(seed)
        self._sizes = [2, 3, 4, 5] if is_busy_updating else [0, 0, 1, 1, 2, 3, 5]
        self.now_s, self.log = START_S, []
        self.slots = rng.choice([1, 1, 2])
        self.nodes, self.pods, self.jobs = {}, {}, []
        self._ids, self._timers = count(), []
        for _ in range(rng.randint(6, 9) // self.slots):
            self._add_node()
        self.services = [self._service("chat"), self._service("code")]
        while sum(job.size for job in self.jobs) < self.slots * len(self.nodes):
            self._submit()
        events = [*[self._scale] * 5, self._drain, self._drain, self._replace, self._update]
        events += [self._submit, self._submit, self._finish, self._suspend, self._resubmit]
        if is_busy_updating:
            events += [self._update] * len(events)
            for service in self.services:
                service.size = rng.randint(1, 3)
        delay_s = 60
        for _ in range(_EVENTS):
            self._after(delay_s, rng.choice(events))
            delay_s += rng.choice([20, 100, 400, 700])
        self.end_s = START_S + delay_s + 1800

    @property
    def next_s(self):
        return min((at_s for at_s, _ in self._timers), default=self.end_s)

    def advance(self, now_s):
        self.now_s = now_s
        due = [action for at_s, action in self._timers if at_s <= now_s]
        self._timers = [timer for timer in self._timers if timer[0] > now_s]
        for action in due:
            action()
        for job in self.jobs:
            self._sync_job(job)
        for service in self.services:
            self._sync_service(service)

    def pods_of(self, workload):
        return [pod for pod in self.pods.values() if pod.workload is workload]

    def bind(self, name, node):
        pod = self.pods[name]
        pod.node, pod.started_s = node, self.now_s
        self.nodes[node].images.add(pod.workload.name)
        if pod.workload.is_service and pod.revision not in pod.workload.broken:
            self._after(pod.workload.load_s, pod.become_ready)
        self.note(f"{name} starts on {node}")

    def evict(self, name):
        self.pods[name].is_victim = True
        self._delete(self.pods[name])
        self.note(f"{name} is evicted")

    def note(self, text):
        self.log.append(f"{self.now_s - START_S:5} {text}")

    def objects(self):
        nodes = [_node(name, node) for name, node in self.nodes.items()]
        pods = [_pod(pod, 8 // self.slots) for pod in self.pods.values()]
        return [*nodes, *map(_group, self.jobs), *map(_deployment, self.services), *pods]

    def _after(self, delay_s, action):
        self._timers.append((self.now_s + delay_s, action))

    def _clear_after(self, delay_s, subject, flag):
        self._after(delay_s, lambda: setattr(subject, flag, False))

    def _add_node(self):
        self.nodes[f"n{next(self._ids)}"] = Node()

    def _workload(self, name, size, grace_s, **fields):
        exit_s = self.rng.choice([10, grace_s, grace_s])
        uid = f"{name}-uid{next(self._ids)}"
        return Workload(name, uid, size, self.now_s, grace_s, exit_s, **fields)

    def _service(self, name):
        rng = self.rng
        return self._workload(name, rng.randint(0, 1), rng.choice([30, 3600]), is_service=True)

    def _submit(self, name="", size=0):
        rng = self.rng
        name, size = name or f"job{next(self._ids):03}", size or rng.choice([1, 2, 2, 3, 4])
        job = self._workload(name, size, rng.choice([30, 30, 900]))
        job.backoff_s = rng.choice([10, 40, 320])
        job.replaces_terminating = rng.random() < 0.5
        self.jobs.append(job)
        self.note(f"{name} is submitted with {size} pods")
        return job

    def _finish(self):
        if len(self.jobs) > 1:
            self._remove(self.rng.choice(self.jobs))

    def _remove(self, job):
        self.jobs.remove(job)
        for pod in self.pods_of(job):
            del self.pods[pod.name]
        self.note(f"{job.name} is removed")

    def _waiting_job(self):
        """Users mostly touch the jobs that do not run."""
        running = {pod.workload for pod in self.pods.values() if pod.node}
        return self.rng.choice([job for job in self.jobs if job not in running] or self.jobs)

    def _resubmit(self):
        old = self._waiting_job()
        self._remove(old)
        job = self._submit(old.name, self.rng.choice([2, old.size, old.size + 1, 12]))
        job.is_gated = self.rng.random() < 0.3
        self._clear_after(1500, job, "is_gated")

    def _suspend(self):
        job = self._waiting_job()
        job.is_suspended = True
        self._clear_after(self.rng.choice([100, 900]), job, "is_suspended")
        self.note(f"{job.name} is suspended")

    def _scale(self):
        service = self.rng.choice(self.services)
        service.size = self.rng.choice(self._sizes)
        self.note(f"{service.name} is scaled to {service.size}")

    def _update(self):
        service = self.rng.choice(self.services)
        service.revision += 1
        service.surge, service.unavailable = self.rng.choice(_STRATEGIES)
        service.load_s = self.rng.choice([0, 30, 400])
        if is_broken := self.rng.random() < 0.2:
            service.broken.add(service.revision)
        self.note(
            f"{service.name} is updated to {'the broken ' if is_broken else ''}r{service.revision}, "
            f"with maxSurge {service.surge} and maxUnavailable {service.unavailable}"
        )

    def _drain(self):
        node = self.nodes[self._empty_a_node()]
        self._clear_after(self.rng.choice([60, 600, 3000]), node, "is_cordoned")

    def _replace(self):
        name = self._empty_a_node()
        self._after(self.rng.choice([10, 300]), self._add_node)
        self._after(400, partial(self._delete_node, name))

    def _empty_a_node(self):
        name = self.rng.choice(list(self.nodes))
        self.nodes[name].is_cordoned = True
        for pod in list(self.pods.values()):
            if pod.node == name:
                self._delete(pod)
        self.note(f"{name} is drained")
        return name

    def _delete_node(self, name):
        self.nodes.pop(name, None)
        for pod in list(self.pods.values()):
            if pod.node == name:
                self._exit(pod)
        self.note(f"{name} is deleted")

    def _delete(self, pod):
        if not pod.node:
            del self.pods[pod.name]
        elif not pod.deleted_s:
            pod.deleted_s = self.now_s
            self._after(pod.workload.exit_s, partial(self._exit, pod))
            if pod.workload.replaces_terminating:
                self._back_off(pod.workload)

    def _exit(self, pod):
        if self.pods.pop(pod.name, None) and not pod.workload.replaces_terminating:
            self._back_off(pod.workload)

    def _back_off(self, job):
        job.resumes_s = self.now_s + job.backoff_s
        self._after(job.backoff_s, lambda: None)

    def _create(self, workload, rank=0, revision=0):
        name = f"{workload.name}-{rank}-{next(self._ids)}"
        self.pods[name] = Pod(workload, name, rank, revision, self.now_s)

    def _sync_job(self, job):
        pods = self.pods_of(job)
        if job.is_suspended:
            for pod in pods:
                self._delete(pod)
        elif self.now_s >= job.resumes_s:
            if job.replaces_terminating:
                pods = [pod for pod in pods if not pod.deleted_s]
            for rank in sorted(set(range(job.size)) - {pod.rank for pod in pods}):
                self._create(job, rank)

    def _sync_service(self, service):
        """Run the Deployment and ReplicaSet controllers until they have nothing left to do."""
        if service.scaled_to != service.size:
            _scale_replica_sets(service)
        before = None
        while before != service.sizes:
            before = dict(service.sizes)
            _roll(service, [pod for pod in self.pods_of(service) if not pod.deleted_s])
            for revision, size in service.sizes.items():
                self._sync_replica_set(service, revision, size)

    def _sync_replica_set(self, service, revision, size):
        """Terminating pods do not count. Pending pods go first, and then unready ones."""
        pods = [p for p in self.pods_of(service) if p.revision == revision and not p.deleted_s]
        pods.sort(key=lambda pod: (not pod.node, not pod.is_ready))
        for pod in pods[size:]:
            self._delete(pod)
        for _ in range(size - len(pods)):
            self._create(service, revision=revision)


def _scale_replica_sets(service):
    """As `scale`: during an update, the ReplicaSets share the replicas and the surge by size."""
    sizes = {revision: size for revision, size in service.sizes.items() if size}
    service.scaled_to = service.size
    if len(sizes) <= 1:
        service.sizes |= dict.fromkeys(sizes or [service.revision], service.size)
        return
    total = service.size + service.surge if service.size else 0
    shares = {revision: size * total // sum(sizes.values()) for revision, size in sizes.items()}
    shares[max(sizes, key=sizes.get)] += total - sum(shares.values())
    service.sizes |= shares


def _roll(service, pods):
    """As `rolloutRolling`: resize the new ReplicaSet, or else shrink the old ones."""
    sizes, new = service.sizes, service.revision
    size, room = sizes.get(new, 0), max(service.size + service.surge - sum(sizes.values()), 0)
    sizes[new] = min(service.size, size + room)
    if sizes[new] != size:
        return
    ready = Counter(pod.revision for pod in pods if pod.is_ready)
    old, available_min = sorted(sizes.keys() - {new}), max(service.size - service.unavailable, 0)
    unready_max = sum(sizes[revision] for revision in old) + ready[new] - available_min
    for revision in old:
        removed = max(min(unready_max, sizes[revision] - ready[revision]), 0)
        sizes[revision] -= removed
        unready_max -= removed
    ready_max = sum(min(ready[revision], sizes[revision]) for revision in sizes) - available_min
    for revision in old:
        removed = max(min(ready_max, sizes[revision]), 0)
        sizes[revision] -= removed
        ready_max -= removed


def time_of(unix_s):
    return datetime.fromtimestamp(unix_s, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def _node(name, node):
    images = [{"names": [f"{image}:1"], "sizeBytes": _IMAGE_BYTES} for image in sorted(node.images)]
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name},
        "spec": {"unschedulable": node.is_cordoned},
        "status": {"allocatable": {"cpu": 96, "pods": 110, GPU: 8}, "images": images},
    }


def _group(job):
    return {
        "apiVersion": "scheduling.volcano.sh/v1beta1",
        "kind": "PodGroup",
        "metadata": {"name": job.name, "creationTimestamp": time_of(job.created_s)},
        "spec": {"minMember": job.size},
    }


def _deployment(service):
    message = f'ReplicaSet "{service.name}-r{service.revision}" is progressing.'
    rolling = {"maxSurge": service.surge, "maxUnavailable": service.unavailable}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": service.name, "uid": service.uid},
        "spec": {
            "replicas": service.size,
            "strategy": {"rollingUpdate": rolling},
            "template": {"spec": {"containers": [{"name": "main"}]}},
        },
        "status": {"conditions": [{"type": "Progressing", "status": "True", "message": message}]},
    }


def _pod(pod, gpus):
    workload = pod.workload
    metadata = {"name": pod.name, "uid": pod.name, "creationTimestamp": time_of(pod.created_s)}
    if workload.is_service:
        name = f"{workload.name}-r{pod.revision}"
        owner = {"kind": "ReplicaSet", "name": name, "uid": name}
        metadata["labels"] = {"pod-template-hash": f"r{pod.revision}"}
    else:
        owner = {"kind": "Job", "name": workload.name, "uid": workload.uid}
        metadata["annotations"] = {
            "scheduling.k8s.io/group-name": workload.name,
            "batch.kubernetes.io/job-completion-index": str(pod.rank),
        }
    metadata["ownerReferences"] = [owner | {"controller": True}]
    if pod.deleted_s:
        metadata["deletionTimestamp"] = time_of(pod.deadline_s)
        metadata["deletionGracePeriodSeconds"] = workload.grace_s
    resources = {"requests": {GPU: gpus}, "limits": {GPU: gpus}}
    spec = {
        "containers": [{"name": "main", "image": f"{workload.name}:1", "resources": resources}],
        "schedulerName": "springtide-gang",
        "priority": 1000 if workload.is_service else 100,
        "nodeName": pod.node,
        "terminationGracePeriodSeconds": workload.grace_s,
        "schedulingGates": [{"name": "example.com/data"}] if workload.is_gated else [],
    }
    status = {"phase": "Running", "startTime": time_of(pod.started_s)} if pod.node else {}
    if pod.node and workload.is_service:
        status["conditions"] = [{"type": "Ready", "status": str(pod.is_ready)}]
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec, "status": status}
