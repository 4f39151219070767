"""Evicts gangs of which only some pods were bound, as after a denied bind or a crash.

Each pod of a first bind names the next one, in a ring. If only some of them get bound, a bound pod
names one that is not. A bound pod never becomes unbound and its replacement has another uid, so a
gang that has started cannot look like that. The evidence needs no extra write and survives restarts.
"""

import re
from collections.abc import Mapping, Sequence
from typing import Final

from springtide.engine.gang_scheduler.allocate import missing_pods
from springtide.engine.gang_scheduler.clock import CycleClock
from springtide.engine.gang_scheduler.result import CycleResult
from springtide.model.gang_config import GangConfig
from springtide.model.gang_job import Eviction, EvictionReason, Job, Task, Waiting, WaitReason
from springtide.model.workload import HASH_LABEL

FIRST_BIND_ANNOTATION: Final = "springtide.io/first-bind-next"
BOUND_MINIMUM_ANNOTATION: Final = "springtide.io/bound-with-minimum"
"""Written by earlier releases. It cannot tell an incomplete bind from a lost pod."""
_COUNT: Final = re.compile("[0-9]{1,9}")


def first_bind_marks(job: Job, tasks: Sequence[Task]) -> dict[str, str]:
    """Return `FIRST_BIND_ANNOTATION` by uid for tasks that are about to be bound together."""
    if not missing_pods(job, tasks[:1]) or (job.running and not _witnesses(job)):
        return {}
    return {tasks[index - 1].pod.uid: _mark(task) for index, task in enumerate(tasks)}


class PartialGangs:
    """Evicts gangs that stay below their minimum. Each further bound pod restarts the timeout."""

    def __init__(self) -> None:
        self._progress: dict[str, tuple[int, float]] = {}
        self._released: set[str] = set()

    def release(
        self, jobs: Mapping[str, Job], config: GangConfig, clock: CycleClock, result: CycleResult
    ) -> list[Task]:
        """Evict the gangs whose timeout has passed. Return the marked pods of gangs that started."""
        before, self._progress = self._progress, {}
        released, self._released = self._released, set()
        outdated = []
        for key, job in jobs.items():
            # A gang whose pods are deleted as they finish has no pending pods, and is not partial.
            if job.error or not job.running or not (job.pending or key in before):
                continue
            witnesses = _witnesses(job)
            if not missing_pods(job, ()):
                outdated += witnesses
                continue
            timeout_s = job.recovery.partial_gang_s
            is_releasing = any(task.pod.uid in released for task in job.running)
            if witnesses or is_releasing or _is_below_bound_minimum(job):
                timeout_s = timeout_s or config.partial_gang_s
            if not timeout_s:
                continue
            count, since_s = before.get(key, (0, 0))
            if len(job.running) > count:
                since_s = clock.now_s
            self._progress[key] = len(job.running), since_s
            if not clock.is_before(since_s + timeout_s):
                self._evict(job, timeout_s, result)
        return outdated

    def _evict(self, job: Job, timeout_s: float, result: CycleResult) -> None:
        message = f"the gang had fewer than {job.minimum} bound pods for {timeout_s:g} s"
        result.waiting[job.key] = Waiting(WaitReason.RESTARTING, message)
        self._released.update(task.pod.uid for task in job.running)
        witnesses = {task.pod.uid for task in _witnesses(job)}
        # The evidence goes last, so that a scheduler that restarts midway finds it again.
        result.evictions += [
            Eviction(job=job.key, task=task, reason=EvictionReason.PARTIAL_GANG, message=message)
            for task in sorted(job.running, key=lambda task: task.pod.uid in witnesses)
        ]


def _is_below_bound_minimum(job: Job) -> bool:
    """Return whether a gang, other than a Deployment, has fewer pods than its annotation states."""
    pods = (task.pod for task in job.running if HASH_LABEL not in task.pod.labels)
    marks = (pod.annotations.get(BOUND_MINIMUM_ANNOTATION, "") for pod in pods)
    return any(_COUNT.fullmatch(mark) and int(mark) > len(job.running) for mark in marks)


def _mark(task: Task) -> str:
    return f"v1/{task.pod.uid}"


def _witnesses(job: Job) -> list[Task]:
    """Return the bound tasks that name a pod which is still pending."""
    unbound = set(map(_mark, job.pending))
    return [t for t in job.running if t.pod.annotations.get(FIRST_BIND_ANNOTATION) in unbound]
