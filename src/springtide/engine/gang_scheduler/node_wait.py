"""Finds the pods that must not evict yet, because an autoscaler may add a node for them."""

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from springtide.base.timestamps import parse_timestamp
from springtide.engine.gang_scheduler.allocate import allocate_job, missing_pods
from springtide.engine.gang_scheduler.queues import min_resources, uncreated
from springtide.engine.gang_scheduler.session import Session
from springtide.model.gang_job import NODE_SHORTAGES, Job, Waiting
from springtide.model.pod import UNSCHEDULABLE, Pod

PROVISION_S_MAX: Final = 900
"""Cluster Autoscaler and Karpenter also give up on a new node after 15 minutes."""


class NodeWait(NamedTuple):
    """The `uids` of a job's pods that must not evict: for `eviction-delay`, or as nodes start."""

    uids: set[str]
    is_delay: bool


class NodeWaits:
    """Tracks since when each pod has been unschedulable, and finds the jobs that wait for nodes."""

    def __init__(self) -> None:
        self._since_s: dict[str, float] = {}

    def find(
        self, session: Session, jobs: Sequence[Job], waiting: Mapping[str, Waiting]
    ) -> dict[str, NodeWait]:
        """Return which of these jobs wait for a new node, by key."""
        before, self._since_s, waits = self._since_s, {}, {}
        delay_s, now_s = session.config.eviction_delay_s, session.now_s
        for job in jobs if delay_s or session.input.scale_ups else ():
            if waiting[job.key].reason not in NODE_SHORTAGES:
                continue
            since_s = {
                task.pod.uid: before.get(task.pod.uid) or _unschedulable_s(task.pod, now_s)
                for task in job.pending
            }
            self._since_s |= since_s
            if session.clock.is_before(min(since_s.values()) + delay_s):
                waits[job.key] = NodeWait(set(since_s), is_delay=True)
            elif uids := _with_new_nodes(session, job):
                waits[job.key] = NodeWait(uids, is_delay=False)
        return waits


def _unschedulable_s(pod: Pod, now_s: float) -> float:
    """Return since when a pod is unschedulable, from its condition, which outlives a leader."""
    is_marked = pod.scheduled_reason == UNSCHEDULABLE
    return min((is_marked and parse_timestamp(pod.scheduled_since)) or now_s, now_s)


def _with_new_nodes(session: Session, job: Job) -> set[str]:
    """Return the uids of the pods for which the requested nodes are expected to have room."""
    answers = session.input.scale_ups
    # A pod that fits an existing or a starting node may get no answer of its own.
    served = [task for task in job.pending if answers.get(task.pod.uid, 0) is not None]
    times_s = [at_s for task in served if (at_s := answers.get(task.pod.uid))]
    if not times_s or missing_pods(job, served):
        return set()
    if not session.clock.is_before(min(times_s) + PROVISION_S_MAX):
        return set()
    # An autoscaler serves only the pods that exist. Once these fit, no further node comes.
    if any(uncreated(job, resource) for resource in min_resources(job.group)):
        with session.trial():
            if not isinstance(allocate_job(session, job, explain=False), Waiting):
                return set()
    return {task.pod.uid for task in (served if job.minimum == 1 else job.pending)}
