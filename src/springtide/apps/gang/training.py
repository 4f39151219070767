"""The training jobs of a simulation: their progress, their checkpoints and their waits."""

from collections.abc import Collection, Iterator, Mapping
from math import ceil, inf
from typing import Final, NamedTuple

from msgspec.structs import replace

from springtide.apps.gang.images import with_new_build
from springtide.apps.gang.workloads import HOUR_S, START_S, unbound, uniform
from springtide.base.clock import Rng
from springtide.base.timestamps import format_timestamp
from springtide.model.gang_job import CHECKPOINT_ANNOTATION, Job
from springtide.model.pod import Owner, Pod

_GAP_HOURS_MAX: Final = 4
_NEW_IMAGE_SHARE: Final = 0.5
_CHECKPOINT_S: Final = (1800, 5400)
"""The range of intervals. With one for all jobs, hourly scale-outs would always lose the same."""


class Submission(NamedTuple):
    """A job that arrives `gap_s` after the one before has ended, or after the simulation began."""

    gap_s: int
    run_s: float
    has_new_image: bool = False


def drawn_submissions(run_s: float, rng: Rng) -> Iterator[Submission]:
    """Yield jobs that each run for about `run_s`, or for ever if that is 0."""
    # The first job is already under way.
    yield Submission(0, run_s * uniform(rng, 0.5, 1.5) * uniform(rng, 0, 1) if run_s else inf)
    while True:
        yield Submission(
            gap_s=HOUR_S * (1 + rng.choice_index(_GAP_HOURS_MAX)),
            run_s=run_s * uniform(rng, 0.5, 1.5),
            has_new_image=uniform(rng, 0, 1) < _NEW_IMAGE_SHARE,
        )


def with_checkpoint_annotation(job: Job) -> Job:
    tasks = []
    for task in job.tasks:
        annotations = {**task.pod.annotations, CHECKPOINT_ANNOTATION: format_timestamp(START_S)}
        tasks.append(replace(task, pod=replace(task.pod, annotations=annotations)))
    return replace(job, tasks=tuple(tasks))


class Training:
    """A series of similar jobs, each under another name. `rng` draws their checkpoint intervals.

    `evictions` counts the evictions that stopped the current job.
    """

    kind = "training"

    def __init__(self, job: Job, submissions: Iterator[Submission], rng: Rng) -> None:
        self.job = job
        self.group = job.group
        self.pods = [unbound(task.pod) for task in job.tasks]
        self.generation = 0
        self.evictions = 0
        self._devices = {task.pod.key: task.count for task in job.tasks}
        self._states_checkpoints = CHECKPOINT_ANNOTATION in job.annotations or any(
            CHECKPOINT_ANNOTATION in pod.annotations for pod in self.pods
        )
        self._submissions = submissions
        self._rng = rng
        self._arrival_s = self._waiting_since_s = self._left_pod_s = inf
        self._interval_s = 0
        self._running_since_s: int | None = None
        self._submit(START_S)

    @property
    def is_done(self) -> bool:
        """Return whether the current job has done all its work."""
        return self._running_since_s is not None and self._left_pod_s <= 0

    def demand(self, now_s: int) -> list[Pod]:
        """Return the pods that should exist."""
        return self.pods if now_s >= self._arrival_s else []

    def next_event_s(self, now_s: int, running: int) -> float:
        """Return when the job arrives, or when it ends if so many pods keep running."""
        if now_s < self._arrival_s:
            return self._arrival_s
        if running and 0 < self._left_pod_s < inf:
            return now_s + ceil(self._left_pod_s / running)
        return inf

    def can_run(self, keys: Collection[str]) -> bool:
        """Return whether these pods are enough for the job."""
        has_devices = any(self._devices[key] for key in keys)
        return has_devices and len(keys) >= min(self.job.minimum, len(self.pods))

    def run(self, keys: Collection[str], now_s: int, until_s: int) -> int:
        """Let these pods work, and return their accelerator seconds."""
        if not self.can_run(keys):
            return 0
        if self._running_since_s is None:
            self._running_since_s, self._waiting_since_s = now_s, inf
        self._left_pod_s -= len(keys) * (until_s - now_s)
        return sum(self._devices[key] for key in keys) * (until_s - now_s)

    def waited_s(self, now_s: int) -> int:
        """Return the time since the eviction or submission, or 0 if the job runs."""
        return int(max(now_s - self._waiting_since_s, 0))

    def stop(self, running_s: Mapping[str, int], now_s: int) -> int:
        """Go back to the last checkpoint, and return the accelerator seconds that are lost.

        `running_s` has the time from which each bound pod runs, by key.
        """
        self.evictions += 1
        if self._running_since_s is None:
            return 0  # It was still pulling, so its wait goes on.
        saved_s = self._checkpoint_s(now_s) or self._running_since_s
        lost_s = 0
        for key, since_s in running_s.items():
            seconds = max(now_s - max(saved_s, since_s), 0)
            self._left_pod_s += seconds
            lost_s += seconds * self._devices[key]
        self._running_since_s, self._waiting_since_s = None, now_s
        return lost_s

    def stated_checkpoint(self, now_s: int) -> str:
        """Return the checkpoint annotation's value, or '' if the job has none or has not saved."""
        if self._states_checkpoints and (at_s := self._checkpoint_s(now_s)):
            return format_timestamp(at_s)
        return ""

    def finish(self, now_s: int) -> None:
        """End the current job, and submit the next if there is one."""
        self.generation += 1
        self.evictions, self._running_since_s, self._arrival_s = 0, None, inf
        self._submit(now_s)

    def _checkpoint_s(self, now_s: int) -> int | None:
        since_s = self._running_since_s
        if since_s is None or now_s - since_s < self._interval_s:
            return None
        return now_s - (now_s - since_s) % self._interval_s

    def _submit(self, now_s: int) -> None:
        if (submission := next(self._submissions, None)) is None:
            self.group = None
            return
        self._arrival_s = self._waiting_since_s = now_s + submission.gap_s
        self._left_pod_s = submission.run_s * len(self.pods)
        self._interval_s = round(uniform(self._rng, *_CHECKPOINT_S))
        if self._arrival_s == START_S:
            return
        name = f"{self.job.key.partition('/')[2]}:{self.generation}"
        owner = Owner(kind="Job", name=name, uid=f"{self.job.key}:{self.generation}")
        self.pods = [replace(pod, owner=owner) for pod in self.pods]
        if submission.has_new_image:
            self.pods = [with_new_build(pod, owner.uid) for pod in self.pods]
        if self.group:
            created = format_timestamp(self._arrival_s) if self.group.created else ""
            self.group = replace(self.group, owner=owner, created=created)
