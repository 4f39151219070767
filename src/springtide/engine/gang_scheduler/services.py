"""Tells the pods of inference services from those of training jobs, by their controller."""

from springtide.model.gang_job import Job
from springtide.model.move import MoveMark
from springtide.model.pod import Pod


def is_service(pod: Pod) -> bool:
    """Return whether a pod's controller keeps it running, instead of running it to completion."""
    return pod.facts.is_service


def runs_service(job: Job) -> bool:
    return bool(job.tasks) and is_service(job.tasks[0].pod)


def is_replica(pod: Pod) -> bool:
    """Return whether a pod is one of a ReplicaSet's interchangeable pods."""
    return pod.facts.is_replica


def is_successor(job: Job) -> bool:
    """Return whether a job is the successor of a moving replica, which has no controller yet."""
    tasks = job.tasks or job.failed
    return len(tasks) == 1 and not tasks[0].pod.owner and bool(MoveMark.of(job.annotations))


def has_independent_replicas(job: Job) -> bool:
    """Return whether a job is a ReplicaSet whose pods start one by one."""
    return job.minimum == 1 and any(is_replica(task.pod) for task in job.tasks[:1])


def asks_to_spread(pod: Pod) -> bool:
    """Return whether a pod prefers to be apart from others. A hard rule only filters nodes."""
    is_soft = any(not constraint.is_hard for constraint in pod.spec.neighbours.spread)
    return is_soft or bool(pod.preferences.away)
