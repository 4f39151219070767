"""Finds the pending pods that a Deployment's rolling update can do without.

An update creates up to `maxSurge` pods beyond the replicas. As `reconcileOldReplicaSets` in the
Deployment controller shows, it deletes an old pod whenever the old pods and the available new ones
are more than `replicas - maxUnavailable`. So an update ends if `replicas` pods have room, or one
more if `maxUnavailable` is 0. The other pods are *surplus*: they get only room that no job wants.
"""

from collections import defaultdict
from collections.abc import Collection, Container, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec.structs import replace

from springtide.engine.gang_scheduler.allocate import missing_pods
from springtide.engine.gang_scheduler.clock import CycleClock
from springtide.model.gang_job import Assignment, Blocker, GangInput, Job, Task, WaitReason
from springtide.model.pod import Pod
from springtide.model.update import SURGE_REMEDY, UpdateBounds
from springtide.model.workload import HASH_LABEL

SURPLUS: Final = Blocker(
    "it evicts nothing, because it is a surge pod that the update does not need",
    "let the update go on, which frees the room of an old pod, or add a node",
)

type _Plans = Mapping[str, Sequence[Assignment]]


class _Revision(NamedTuple):
    """The live pods of one ReplicaSet. The pods `waiting` for room are listed oldest first."""

    hash: str
    placed: list[Pod]
    waiting: list[Pod]

    @property
    def created(self) -> str:
        return min(pod.created for pod in (*self.placed, *self.waiting))


class Updates:
    """Finds the `surplus` pods of rolling updates by job, and the `undecided` pods by uid.

    An undecided pod evicts nothing while its Deployment is unknown, up to `reservation-timeout`.
    """

    def __init__(self) -> None:
        self.surplus: dict[str, tuple[Task, ...]] = {}
        self.undecided: set[str] = set()
        self._unknown_since_s: dict[str, float] = {}
        self._surging: set[str] = set()

    def set_aside_surplus(
        self, jobs: dict[str, Job], gang_input: GangInput, reserved: _Plans, clock: CycleClock
    ) -> None:
        """Take surplus pods out of the jobs' pending pods. `reserved` has the reservations."""
        before, self._unknown_since_s = self._unknown_since_s, {}
        self.surplus, self.undecided, self._surging = {}, set(), set()
        assumed = {item.task.pod.uid for item in gang_input.assumed}
        for workload, replica_sets in _growing_deployments(jobs.values()).items():
            revisions = _revisions(
                replica_sets, _promised(replica_sets, gang_input, reserved) | assumed
            )
            if len(revisions) <= 1:
                continue
            waiting = [pod for revision in revisions for pod in revision.waiting]
            bounds = gang_input.update_bounds.get(workload)
            if bounds is None:
                for pod in waiting:
                    since_s = self._unknown_since_s[pod.uid] = before.get(pod.uid, clock.now_s)
                    if clock.is_before(since_s + gang_input.config.reservation_s):
                        self.undecided.add(pod.uid)
                continue
            pods = len(waiting) + sum(len(revision.placed) for revision in revisions)
            if bounds.needs_surge and pods > bounds.replicas:
                self._surging.add(workload)
            uids = {pod.uid for pod in _surplus_pods(revisions, bounds)}
            for job in replica_sets:
                jobs[job.key] = self._without_surplus(job, uids)

    @property
    def surplus_uids(self) -> set[str]:
        return {task.pod.uid for tasks in self.surplus.values() for task in tasks}

    def advice(self, preemptor: Job) -> str:
        """Return how to avoid the evictions for a job, if they make room for a surge pod."""
        if preemptor.workload not in self._surging:
            return ""
        return (
            f"The update of {preemptor.workload} cannot go on without the extra pod of maxSurge, "
            f"because its maxUnavailable comes to 0. {SURGE_REMEDY}"
        )

    def _without_surplus(self, job: Job, uids: Container[str]) -> Job:
        # Replicas that form a gang start together or not at all.
        if job.minimum > 1 and missing_pods(job, ()):
            return job
        if surplus := tuple([task for task in job.pending if task.pod.uid in uids]):
            self.surplus[job.key] = surplus
            needed = tuple([task for task in job.pending if task.pod.uid not in uids])
            return replace(job, pending=needed)
        return job


def _growing_deployments(jobs: Collection[Job]) -> dict[str, list[Job]]:
    """Return the jobs of each Deployment that has a pending pod."""
    growing = {job.workload for job in jobs if job.pending and HASH_LABEL in job.labels}
    if not growing:
        return {}
    by_workload = defaultdict(list)
    for job in jobs:
        if job.workload in growing and job.workload.startswith("Deployment/"):
            by_workload[job.workload].append(job)
    return by_workload


def _promised(jobs: Sequence[Job], gang_input: GangInput, reserved: _Plans) -> set[str]:
    """Return the uids of the pending pods for which room is reserved."""
    uids: set[str] = set()
    for job in jobs:
        uids.update(item.task.pod.uid for item in reserved.get(job.key, ()))
        for pod in (task.pod for task in job.pending):
            if pod.uid in gang_input.nominations and pod.scheduled_reason == WaitReason.PREEMPTION:
                uids.add(pod.uid)
    return uids


def _revisions(jobs: Sequence[Job], promised: Container[str]) -> list[_Revision]:
    """Return the revisions that have live pods."""
    by_hash: dict[str, _Revision] = {}
    for job in jobs:
        for pod in (task.pod for task in (*job.running, *job.pending)):
            # A report's manifest has no hash, and stands for a pod that the Deployment needs.
            if not (name := pod.labels.get(HASH_LABEL)):
                continue
            if name not in by_hash:
                by_hash[name] = _Revision(name, [], [])
            revision = by_hash[name]
            if pod.node_name or pod.uid in promised:
                revision.placed.append(pod)
            else:
                revision.waiting.append(pod)
    for revision in by_hash.values():
        revision.waiting.sort(key=lambda pod: pod.created)
    return list(by_hash.values())


def _surplus_pods(revisions: Sequence[_Revision], bounds: UpdateBounds) -> Iterator[Pod]:
    """Yield the waiting pods that an update does not need. Older revisions get room first.

    An older revision is known to work, and the pods of a broken one can fill the count. So an older
    revision also gets room for the pods that must be available, less the ready pods of newer ones.
    """
    # The age of its pods is only a hint: those of an old revision may all have been replaced.
    revisions = sorted(revisions, key=lambda item: (item.hash == bounds.revision, item.created))
    wanted = bounds.replicas + 1 if bounds.needs_surge else bounds.replicas
    lacking = wanted - sum(len(revision.placed) for revision in revisions)
    short_of_minimum = bounds.replicas - bounds.max_unavailable
    for index, revision in enumerate(revisions):
        later = (pod for other in revisions[index + 1 :] for pod in other.placed)
        ready_later = sum(pod.ready == "True" for pod in later)
        short_of_minimum -= len(revision.placed)
        needed = min(max(lacking, short_of_minimum - ready_later, 0), len(revision.waiting))
        lacking -= needed
        short_of_minimum -= needed
        yield from revision.waiting[needed:]
