"""Delays evictions while a preemptor's pods are still arriving.

A controller creates pods in batches of 1, 2, 4 and so on. The victim that is best for the first pod
is often needless once the others are there.
"""

from collections.abc import Iterable
from math import inf
from typing import Final

from springtide.base.timestamps import parse_timestamp
from springtide.engine.gang_scheduler.clock import CycleClock
from springtide.engine.gang_scheduler.joint_plan import JointPlan
from springtide.engine.gang_scheduler.services import is_service
from springtide.model.gang_job import Job, Waiting, WaitReason

QUIET_S: Final = 2.0
WAIT_S_MAX: Final = 5.0
WAITING_FOR_PODS: Final = Waiting(
    WaitReason.NOT_ENOUGH_PODS,
    f"victims are chosen within {WAIT_S_MAX:g} s, once no further pods arrive",
)
_NEW_S: Final = 60
"""A new leader does not wait for older pods. This allows for the API server's clock."""


class Arrivals:
    """Tracks when each pending pod was first seen, to tell whether more pods may follow."""

    def __init__(self) -> None:
        self._seen_s: dict[str, float] = {}
        self._since_s = self._earlier_s = inf

    def observe(self, jobs: Iterable[Job], surplus: Iterable[str], now_s: float) -> None:
        """Note the new pods. The `surplus` pods of an update arrive only once a peak needs them."""
        before = self._seen_s
        self._earlier_s, self._since_s = self._since_s, inf
        self._seen_s = {
            pod.uid: before[pod.uid] if pod.uid in before else _arrival_s(pod.created, now_s)
            for job in jobs
            if job.pending and _may_grow(job)
            for pod in (task.pod for task in job.pending)
        }
        self._seen_s |= dict.fromkeys(surplus, now_s)

    def delays(self, plan: JointPlan, clock: CycleClock) -> bool:
        """Return whether a plan's evictions must wait, and if so set the next cycle's time."""
        if not self._seen_s or not any(step.evicts for step in plan.steps):
            return False
        tasks = (task for step in plan.steps if step.entitled for task in step.job.pending)
        last_s = max((self._seen_s.get(task.pod.uid, -inf) for task in tasks), default=-inf)
        since_s = min(self._earlier_s, clock.now_s)
        due_s = min(last_s + QUIET_S, since_s + WAIT_S_MAX)
        if not clock.is_before(due_s):
            return False
        self._since_s = since_s
        return True


def _may_grow(job: Job) -> bool:
    """Return whether a job may get more pods, unlike a bare pod or a batch gang of stated size."""
    pod = job.pending[0].pod
    return pod.owner is not None and (job.minimum == 1 or is_service(pod))


def _arrival_s(created: str, now_s: float) -> float:
    return now_s if created and now_s - parse_timestamp(created) < _NEW_S else -inf
