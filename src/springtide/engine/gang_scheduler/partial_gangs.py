"""Releases gangs that stay below their minimum, as after a failed bind or a crash while binding."""

from typing import Final

from springtide.engine.gang_scheduler.session import Session
from springtide.model.gang_job import (
    Eviction,
    EvictionReason,
    FaultMode,
    Job,
    Waiting,
    WaitReason,
)

BOUND_MINIMUM_ANNOTATION: Final = "springtide.io/bound-with-minimum"
"""The gang's minimum when the pod was bound. Raising the minimum later releases nothing."""


class PartialGangs:
    """An action. A gang's timeout starts again whenever another of its pods is bound."""

    def __init__(self) -> None:
        self._progress: dict[str, tuple[int, float]] = {}
        self._incomplete: set[str] = set()

    @property
    def is_idle(self) -> bool:
        """Return whether no timeout is running."""
        return not self._progress

    def __call__(self, session: Session) -> None:
        """Evict the running pods of the gangs whose timeout has passed."""
        before, self._progress = self._progress, {}
        timeout_s = session.config.partial_gang_s
        # A gang whose pods are deleted as they finish has no pending pods, and is not partial.
        self._incomplete = {
            job.key
            for job in session.jobs.values()
            if len(job.running) + job.succeeded < job.minimum
            and (job.pending or job.key in self._incomplete)
        }
        for key in sorted(self._incomplete):
            job = session.jobs[key]
            if not timeout_s or not _is_partial(job):
                continue
            count, since_s = before.get(key, (0, 0))
            if len(job.running) > count:
                since_s = session.now_s
            self._progress[key] = len(job.running), since_s
            if session.now_s - since_s >= timeout_s:
                message = f"the gang had fewer than {job.minimum} bound pods for {timeout_s:g} s"
                session.waiting[key] = Waiting(WaitReason.RESTARTING, message)
                session.evictions += [
                    Eviction(
                        job=key, task=task, reason=EvictionReason.PARTIAL_GANG, message=message
                    )
                    for task in job.running
                ]


def _is_partial(job: Job) -> bool:
    marks = {task.pod.annotations.get(BOUND_MINIMUM_ANNOTATION) for task in job.running}
    if job.error or str(job.minimum) not in marks:
        return False
    # A job with fault handling decides itself how long it waits for a replacement pod.
    started = max(task.pod.started or task.pod.created for task in job.running)
    is_replacing = all(task.pod.created > started for task in job.pending)
    return job.recovery.mode is FaultMode.OFF or not is_replacing
