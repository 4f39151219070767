"""Chooses between buying and evicting: a pod that may get a new node evicts nothing."""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from springtide.base.timestamps import parse_timestamp
from springtide.engine.gang_scheduler.allocate import allocate_job, missing_pods
from springtide.engine.gang_scheduler.queues import min_resources, uncreated
from springtide.engine.gang_scheduler.session import Session
from springtide.model.gang_job import NODE_SHORTAGES, Job, Waiting
from springtide.model.pod import UNSCHEDULABLE, Pod

PROVISION_S_MAX: Final = 900
"""Cluster Autoscaler and Karpenter also give up on a new node after 15 minutes."""


class NodeWait:
    """`waiting` has the uids of the pods that must not evict in this cycle."""

    def __init__(self) -> None:
        self.waiting: set[str] = set()
        self._since_s: dict[str, float] = {}

    def update(self, session: Session, jobs: Sequence[Job]) -> None:
        """Find the pods that wait among jobs that lack capacity, and add that to their reasons."""
        before, self._since_s, self.waiting = self._since_s, {}, set()
        delay_s, now_s = session.config.eviction_delay_s, session.now_s
        for job in jobs if delay_s or session.input.scale_ups else ():
            waiting = session.waiting[job.key]
            if waiting.reason not in NODE_SHORTAGES or not job.pending:
                continue
            since_s = {
                task.pod.uid: before.get(task.pod.uid) or _unschedulable_s(task.pod, now_s)
                for task in job.pending
            }
            self._since_s |= since_s
            uids, note = _with_new_nodes(session, job), "it evicts nothing while new nodes start"
            if now_s - min(since_s.values()) < delay_s:
                uids, note = set(since_s), "it evicts nothing until eviction-delay has passed"
            if uids:
                self.waiting |= uids
                session.waiting[job.key] = replace(waiting, message=f"{waiting.message}; {note}")


def _unschedulable_s(pod: Pod, now_s: float) -> float:
    """The pod's condition keeps a new leader from starting the delay again."""
    is_marked = pod.scheduled_reason == UNSCHEDULABLE
    return min((is_marked and parse_timestamp(pod.scheduled_since)) or now_s, now_s)


def _with_new_nodes(session: Session, job: Job) -> set[str]:
    """Return the uids of the pods for which the requested nodes are expected to have room."""
    answers = session.input.scale_ups
    # A pod that fits an existing or a starting node may get no answer of its own.
    served = [task for task in job.pending if answers.get(task.pod.uid, 0) is not None]
    times_s = [at_s for task in served if (at_s := answers.get(task.pod.uid))]
    if not times_s or session.now_s - min(times_s) >= PROVISION_S_MAX or missing_pods(job, served):
        return set()
    # An autoscaler serves only the pods that exist. Once these fit, no further node comes.
    if any(uncreated(job, resource) for resource in min_resources(job.group)):
        with session.trial():
            if not isinstance(allocate_job(session, job, explain=False), Waiting):
                return set()
    return {task.pod.uid for task in (served if job.minimum == 1 else job.pending)}
