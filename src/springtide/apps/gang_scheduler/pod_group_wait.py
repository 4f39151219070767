"""Delays the pods that Volcano's controller is about to give a PodGroup.

The controller annotates a workload's pods one by one, after they appear, and only for the scheduler
names in its flags. Nothing in the API states those, so a generated PodGroup is the only evidence.
"""

from collections.abc import Sequence
from typing import Final

from springtide.model.gang import VOLCANO_GENERATED_PREFIX, GangApi
from springtide.model.gang_job import Job, Waiting, WaitReason
from springtide.model.pod import UNSCHEDULABLE, Pod
from springtide.model.workload import HASH_LABEL
from springtide.wire.ascend.keys import MINIMUM_ANNOTATION

PROBE_S: Final = 5.0
"""How long the first pods wait for a controller that has not been seen yet."""
SETTLE_S: Final = 1.0
"""A ReplicaSet that has created no pod for this long is taken to have all of them."""
_LATER_REASONS: Final = frozenset({UNSCHEDULABLE, *WaitReason} - {WaitReason.POD_GROUP})
_SETTLING: Final = Waiting(WaitReason.NOT_ENOUGH_PODS, "the Deployment may still be creating pods")


class PodGroupWait:
    """Finds such pods. `is_served` says if the controller serves our scheduler name, or is None."""

    def __init__(self, timeout_s: float) -> None:
        self.is_served: bool | None = None
        self._timeout_s = timeout_s
        self._seen_s: dict[str, float] = {}

    def waiting(self, jobs: Sequence[Job], now_s: float) -> dict[str, Waiting]:
        """Return the jobs that must not be planned yet, by key."""
        if any(map(_has_generated_group, jobs)):
            self.is_served = True
        if self.is_served is False:
            return {}
        timeout_s = self._timeout_s if self.is_served else min(self._timeout_s, PROBE_S)
        before, self._seen_s = self._seen_s, {}

        def ages_s(pods: Sequence[Pod]) -> list[float]:
            self._seen_s |= {pod.uid: before.get(pod.uid, now_s) for pod in pods}
            return [now_s - self._seen_s[pod.uid] for pod in pods]

        message = (
            f"waiting up to {timeout_s:g} s for Volcano's controller to give each pod of the "
            "workload its PodGroup; if it does not run, set pod-group-timeout to 0s"
        )
        ungrouped = Waiting(WaitReason.POD_GROUP, message)
        waiting, owners = {}, set()
        for job in jobs:
            # A pod without an owner gets a group of its own, which changes nothing.
            pods = [task.pod for task in job.pending if task.pod.owner and not task.pod.gang_links]
            # A new leader that waited again would give the room of a preemptor to other jobs.
            has_waited = any(pod.scheduled_reason in _LATER_REASONS for pod in pods)
            if pods and not has_waited and max(ages_s(pods)) < timeout_s:
                waiting[job.key] = ungrouped
                owners.add(pods[0].owner)
            elif pods and not self.is_served:
                self.is_served = False
        for job in filter(_counts_its_pods, jobs):
            if job.pending[0].pod.owner in owners:
                waiting[job.key] = ungrouped
            elif min(ages_s([task.pod for task in job.pending])) < min(timeout_s, SETTLE_S):
                waiting[job.key] = _SETTLING
        return waiting


def _counts_its_pods(job: Job) -> bool:
    """Return whether a job is an NPU Deployment with pending pods that needs all its replicas."""
    return bool(
        job.pending
        and job.is_npu
        and job.minimum == len(job.tasks)
        and HASH_LABEL in job.labels
        and MINIMUM_ANNOTATION not in job.annotations
        and _has_generated_group(job)
    )


def _has_generated_group(job: Job) -> bool:
    group = job.group
    return bool(
        group and group.api == GangApi.VOLCANO and group.name.startswith(VOLCANO_GENERATED_PREFIX)
    )
