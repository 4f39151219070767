"""Keeps a Job from counting its evicted pods, and lets it count those that are spared after all.

One patch *untracks* a pod: it removes the Job's finalizer, and adds a label for the next leader.
"""

from collections import defaultdict
from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from springtide.apps.gang_scheduler.context import GangContext, ref_of
from springtide.edge.cluster import PODS, ConflictError, NotFoundError, TypedResource
from springtide.model.gang_job import Job, Waiting, WaitReason
from springtide.model.pod import Owner, Pod
from springtide.state.gangs.definition import SUCCEEDED
from springtide.wire.k8s.job_tracking import Patch, TrackedPod, track_patch, untrack_patch

_TRACKED_POD: Final = TypedResource(PODS, msgspec.json.Decoder(TrackedPod).decode)
_VOLCANO_JOB_LABEL: Final = "volcano.sh/job-name"
_TRIES_MAX: Final = 5
RECOUNT_S: Final = 30
"""At its default rate, the Job controller deletes 600 pods in this time."""
_RECOUNTING: Final = Waiting(
    WaitReason.NOT_ENOUGH_PODS, "the Job has yet to count pods that have succeeded"
)


class SparedPods(NamedTuple):
    """Untracked pods that were not evicted after all, of the job with this `key`."""

    key: str
    pods: Sequence[Pod]
    counts_failures: bool = True


class RecountWait:
    """Delays the pods that a Job created in place of untracked pods that have succeeded.

    The Job deletes them once it has counted the successes. Until then they would repeat the work.
    """

    def __init__(self) -> None:
        self._until_s: dict[Owner | None, float] = {}

    def waiting(
        self, untracked: Iterable[Pod], jobs: Iterable[Job], now_s: float
    ) -> dict[str, Waiting]:
        """Return the jobs that must not be planned yet, by key."""
        self._until_s = {owner: at_s for owner, at_s in self._until_s.items() if now_s < at_s}
        for pod in untracked:
            if pod.phase == SUCCEEDED:
                self._until_s[pod.owner] = now_s + RECOUNT_S
        return {
            job.key: _RECOUNTING
            for job in jobs
            if job.pending and job.pending[0].pod.owner in self._until_s
        }


def is_job_pod(pod: Pod) -> bool:
    """Return whether a Kubernetes Job owns the pod. Volcano's Job has the same kind."""
    return bool(pod.owner and pod.owner.kind == "Job") and _VOLCANO_JOB_LABEL not in pod.labels


def spared_pods(
    untracked: Iterable[Pod], jobs: Mapping[str, Job], evicted: Container[str]
) -> Iterator[SparedPods]:
    """Yield the pods to track again. The cache may still show the `evicted` uids as running."""
    left = [pod for pod in untracked if pod.uid not in evicted]
    if not left:
        return
    by_owner = {}
    for job in jobs.values():
        for task in (*job.running, *job.terminating, *job.failed):
            by_owner[task.pod.owner] = job.key
    by_job: dict[str, list[Pod]] = defaultdict(list)
    for pod in left:
        by_job[by_owner.get(pod.owner, "")].append(pod)
    for key, pods in by_job.items():
        if key not in jobs or not _is_broken(jobs[key], pods, evicted):
            yield SparedPods(key, pods)
        # The ranks of a broken gang are not spared: they crash because their peers have left.
        elif ended := [pod for pod in pods if pod.is_finished]:
            yield SparedPods(key, ended, counts_failures=False)


def _is_broken(job: Job, untracked: Iterable[Pod], evicted: Container[str]) -> bool:
    """Return whether a gang is below its minimum because some of its pods were evicted."""
    running = sum(task.pod.uid not in evicted for task in job.running)
    failed = sum(pod.is_finished and pod.phase != SUCCEEDED for pod in untracked)
    return running + failed + job.succeeded < job.minimum


async def read_pod(context: GangContext, pod: Pod) -> TrackedPod | None:
    """Return the stored pod, or None if it is gone or replaced."""
    with suppress(NotFoundError):
        stored = await context.cluster.read(_TRACKED_POD, pod.name, namespace=pod.namespace)
        if stored.metadata.uid == pod.uid:
            return stored
    return None


async def untrack(context: GangContext, pod: Pod, stored: TrackedPod | None) -> None:
    await _update(context, pod, stored, untrack_patch)


async def track(context: GangContext, pod: Pod, *, counts_failure: bool) -> None:
    change = partial(track_patch, counts_failure=counts_failure)
    await _update(context, pod, await read_pod(context, pod), change)


async def _update(
    context: GangContext,
    pod: Pod,
    stored: TrackedPod | None,
    change: Callable[[TrackedPod], Patch | None],
) -> None:
    for _ in range(_TRIES_MAX):
        if stored is None or (patch := change(stored)) is None:
            return
        target = replace(ref_of(pod), version=stored.metadata.resource_version)
        try:
            await context.cluster.patch_object(target, patch)
        except ConflictError, NotFoundError:
            stored = await read_pod(context, pod)
        else:
            return
    raise ConflictError(f"Pod {pod.key} keeps changing. Its finalizer is written again later.")
