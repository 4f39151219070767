"""Measures the accelerator time that an eviction loses, which ranks victims of one priority."""

from collections.abc import Sequence
from typing import Final

from springtide.base.timestamps import parse_timestamp
from springtide.engine.gang_scheduler.services import is_service
from springtide.engine.gang_scheduler.session import Session
from springtide.model.gang_job import Job, Task

RESTART_S: Final = 1800
"""What a restart costs even a pod that has just begun. It lets size decide between young jobs."""
UNSTATED_S_MAX: Final = 1800
"""A job that states no checkpoint is assumed to save every hour, and so to lose half of one."""
STREAK_FREE: Final = 3
"""After so many evictions in a row, each further one doubles a job's cost."""
_DOUBLINGS_MAX: Final = 32


def unsaved_work(job: Job, tasks: Sequence[Task], now_s: float) -> int:
    """Return the device-seconds that pods have run since their start or the last checkpoint."""
    work, saved_s = 0, job.checkpoints_s[0] if job.checkpoints_s else 0
    for task in tasks:
        pod, unsaved_s = task.pod, 0.0
        if pod.started and not is_service(pod) and (started_s := parse_timestamp(pod.started)):
            unsaved_s = max(now_s - max(started_s, saved_s), 0)
        if not job.checkpoints_s:
            unsaved_s = min(unsaved_s, UNSTATED_S_MAX)
        work += task.count * int(unsaved_s)
    return work


def lost_work(session: Session, job: Job, tasks: Sequence[Task]) -> int:
    """Return the unsaved work and the cost of the restart, by which victims are ranked."""
    work = unsaved_work(job, tasks, session.now_s)
    for task in tasks:
        work += task.count * RESTART_S
    # By its loss alone, the smallest job would be the victim every time.
    if (record := session.history.cache.records.get(job.owner)) and record.streak > STREAK_FREE:
        work <<= min(record.streak - STREAK_FREE, _DOUBLINGS_MAX)
    return work
