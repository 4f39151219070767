"""Protects pods from preempt and reclaim for `min-run-time`, or for their own cooldown time."""

from collections.abc import Iterable
from functools import lru_cache
from math import inf
from typing import Final

from springtide.base.durations import MalformedDurationError, parse_duration_ns
from springtide.engine.gang_scheduler.clock import CycleClock
from springtide.engine.gang_scheduler.victims import Victim
from springtide.engine.profiles.node_status import unix_s
from springtide.model.gang_job import Job
from springtide.model.pod import Pod

COOLDOWN: Final = "volcano.sh/cooldown-time"


class MinRunTime:
    """Finds the pods that are too young to evict. `protected` says until when, by uid.

    A pod without a start time, or with one in the future, counts from when it was first seen bound.
    """

    def __init__(self) -> None:
        self.protected: dict[str, float] = {}
        self._started_s: dict[str, float] = {}

    def observe(self, jobs: Iterable[Job], default_s: float, now_s: float) -> None:
        """Find the protected pods. `default_s` applies to a pod without a cooldown time."""
        before, self._started_s, self.protected = self._started_s, {}, {}
        for job in jobs:
            for task in job.running:
                pod, text = task.pod, cooldown_of(job, task.pod)
                if run_s := default_s if text is None else duration_s(text):
                    started_s = min(unix_s(pod.started) or inf, before.get(pod.uid, now_s))
                    self._started_s[pod.uid] = started_s
                    if now_s < started_s + run_s:
                        self.protected[pod.uid] = started_s + run_s

    def young_jobs(self, victims: Iterable[Victim], clock: CycleClock) -> set[str]:
        """Return the keys of the victims' jobs that are protected. Set a timer if there are any."""
        young = set()
        for victim in victims:
            if any(task.pod.uid in self.protected for task in victim.tasks or victim.job.running):
                young.add(victim.job.key)
        if young:  # Another victim may be old enough before these are.
            clock.wake_at(min(self.protected.values()))
        return young


def cooldown_of(job: Job, pod: Pod) -> str | None:
    """Return a pod's cooldown time as written. As in Volcano, a label overrides an annotation."""
    for marks in (pod.labels, pod.annotations, job.labels, job.annotations):
        if COOLDOWN in marks:
            return marks[COOLDOWN]
    return None


@lru_cache(maxsize=256)
def duration_s(text: str) -> float:
    """Return a duration in seconds. A malformed one never ends."""
    try:
        return parse_duration_ns(text) / 1e9
    except MalformedDurationError:
        return inf
