"""Plays the Job controller, the kubelets and the programs of Jobs in an `ObjectStore`.

The model knows which work is really done, so it can tell when a Job is Complete too early.
"""

import copy
import itertools
from dataclasses import dataclass, field

from springtide.base.annotations import SAFE_TO_EVICT
from springtide.wire.k8s.job_tracking import TRACKING_FINALIZER
from tests.support.fakes.cloud import timestamp
from tests.support.harness.victim_owners import IGNORE

PODS, JOBS = ("", "pods"), ("batch", "jobs")
STOP_S = 4


@dataclass
class PlayedJob:
    """`waiting` has the duration of each item of work. A stopped pod gives its item back.

    A work queue `is_overtaken` if its first success came while an evicted pod was still stopping.
    """

    name: str
    spec: dict
    waiting: list
    exit_code: int
    working: dict = field(default_factory=dict)
    succeeded: int = 0
    failed: int = 0
    end: str = ""
    evicted: int = 0
    is_overtaken: bool = False

    @property
    def is_queue(self):
        return "completions" not in self.spec

    @property
    def has_work_left(self):
        return bool(self.waiting or self.working)


def random_job(rng, name, pod_spec, item_s, *, is_safe=False):
    """Return a work queue or a Job with completions. One that `is_safe` fails on SIGTERM."""
    size = rng.randint(2, 3)
    items = [rng.uniform(*item_s) for _ in range(size + rng.randint(0, 1))]
    metadata = {"labels": {"app": name}, "annotations": {SAFE_TO_EVICT: "true"} if is_safe else {}}
    spec = {
        "parallelism": size,
        "backoffLimit": rng.choice((0, 6, 6)),
        "template": {"metadata": metadata, "spec": pod_spec},
    }
    if rng.random() < 0.4:
        spec["completions"] = len(items)
    if rng.random() < 0.5:
        spec |= {"podFailurePolicy": {"rules": [IGNORE]}, "podReplacementPolicy": "Failed"}
    return PlayedJob(name, spec, items, rng.choice((1, 143) if is_safe else (0, 0, 1, 143)))


class PlayedJobs:
    def __init__(self, store):
        self.jobs = {}
        self._store = store
        self._numbers = itertools.count()
        self._stops_s = {}

    def add(self, job):
        self.jobs[job.name] = job
        obj = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": job.name}}
        obj |= {"spec": job.spec, "status": {}}
        self._store.create(JOBS, "default", obj)

    def false_successes(self):
        return [
            name for name, job in self.jobs.items() if job.end == "Complete" and job.has_work_left
        ]

    def tick(self, now_s):
        for job in self.jobs.values():
            for pod in self._pods(job):
                self._run(job, pod, now_s)
            self._sync(job, now_s)

    def _pods(self, job):
        pods = self._store.list_objects(PODS)
        return [pod for pod in pods if pod["metadata"].get("labels", {}).get("app") == job.name]

    def _run(self, job, pod, now_s):
        name = pod["metadata"]["name"]
        if _is_finished(pod) or not pod["spec"].get("nodeName"):
            return
        if _is_deleted(pod):
            if name in job.working:
                job.waiting.append(job.working.pop(name)[0])
                job.evicted += 1
            if now_s >= self._stops_s.setdefault(name, now_s + STOP_S):
                self._set_phase(name, "Failed" if job.exit_code else "Succeeded")
            return
        if pod["status"]["phase"] == "Pending":
            self._set_phase(name, "Running")
        elif now_s < job.working[name][1]:
            return
        is_done = job.working.pop(name, None) and not job.is_queue
        if is_done or not job.waiting:
            self._set_phase(name, "Succeeded")
        else:
            duration_s = job.waiting.pop()
            job.working[name] = duration_s, now_s + duration_s

    def _set_phase(self, name, phase):
        self._merge(name, {"status": {"phase": phase}})

    def _merge(self, name, patch):
        self._store.merge(PODS, "default", name, patch)

    def _sync(self, job, now_s):
        """Follow `syncJob`."""
        had_success = job.succeeded > 0
        self._count(job)
        if (
            job.is_queue
            and job.succeeded
            and not had_success
            and "podReplacementPolicy" in job.spec
        ):
            job.is_overtaken = any(map(_is_deleted, self._pods(job)))
        stored = self._store.read(JOBS, "default", job.name)["status"]
        conditions = {item["type"] for item in stored.get("conditions", ())}
        if not job.end and ("FailureTarget" in conditions or job.failed > job.spec["backoffLimit"]):
            job.end = "Failed"
        unfinished = [pod for pod in self._pods(job) if not _is_finished(pod)]
        active = [pod for pod in unfinished if not _is_deleted(pod)]
        if job.end:
            for pod in active:
                self._store.evict("default", pod["metadata"]["name"], {})
        elif job.succeeded >= job.spec.get("completions", 1) and not active:
            job.end = "Complete"
        elif not (job.is_queue and job.succeeded):
            left = job.spec.get("completions", job.spec["parallelism"]) - job.succeeded
            present = unfinished if "podReplacementPolicy" in job.spec else active
            for _ in range(len(present), min(job.spec["parallelism"], left)):
                self._create_pod(job, now_s)
        status = {"succeeded": job.succeeded, "failed": job.failed}
        if job.end:
            status["conditions"] = [{"type": job.end, "status": "True"}]
        if status != {key: stored.get(key) for key in status}:
            self._store.merge(JOBS, "default", job.name, {"status": status})

    def _count(self, job):
        for pod in self._pods(job):
            name, phase = pod["metadata"]["name"], pod["status"]["phase"]
            has_ended = _is_finished(pod)
            has_ended |= _is_deleted(pod) and "podReplacementPolicy" not in job.spec
            if has_ended and TRACKING_FINALIZER in pod["metadata"]["finalizers"]:
                if phase == "Succeeded":
                    job.succeeded += 1
                elif "podFailurePolicy" not in job.spec:
                    job.failed += 1
                self._merge(name, {"metadata": {"finalizers": []}})
            if _is_deleted(pod) and (_is_finished(pod) or not pod["spec"].get("nodeName")):
                self._store.delete(PODS, "default", name, {})

    def _create_pod(self, job, now_s):
        uid = self._store.read(JOBS, "default", job.name)["metadata"]["uid"]
        owner = {"apiVersion": "batch/v1", "kind": "Job", "name": job.name, "uid": uid}
        pod = copy.deepcopy(job.spec["template"]) | {"status": {"phase": "Pending"}}
        pod["metadata"] |= {
            "name": f"{job.name}-{next(self._numbers)}",
            "creationTimestamp": timestamp(now_s),
            "finalizers": [TRACKING_FINALIZER],
            "ownerReferences": [owner | {"controller": True}],
        }
        self._store.create(PODS, "default", pod)


def _is_finished(pod):
    return pod["status"]["phase"] in {"Succeeded", "Failed"}


def _is_deleted(pod):
    return "deletionTimestamp" in pod["metadata"]
