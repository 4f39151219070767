"""Volcano's Job."""

from collections.abc import Iterator, Mapping, Sequence
from typing import ClassVar, Final

from springtide.model.pod import Pod
from springtide.wire.k8s.controllers.desired import Caveat, Milestone, WorkloadRole
from springtide.wire.k8s.controllers.fields import Field, merge, nest
from springtide.wire.k8s.controllers.kind import (
    ANY_ROLE,
    PeerGroup,
    Precondition,
    Runtimes,
    Words,
    WorkloadKind,
)

_RETRIES: Final = 3
_ENDING_ACTIONS: Final = ("AbortJob", "TerminateJob", "CompleteJob")
_RESTARTS: Final = ("RestartJob", "RestartTask", "RestartPod", "RestartPartition")
_EVICTION_EVENTS: Final = {
    "PodEvicted": "",
    "PodFailed": ", and an evicted pod fails unless it exits with 0",
}


class VolcanoJob(WorkloadKind, frozen=True):
    snapshot_paths: ClassVar[Words] = (
        "policies.events", "event", "action", "maxRetry", "retryCount", "*", "volumeClaim", "volumeClaimName",
        *_EVICTION_EVENTS, *_ENDING_ACTIONS, *_RESTARTS,
    )  # fmt: skip

    @property
    def typed_name(self) -> str:
        """Without its group, the name also means the built-in Job."""
        return f"job.{self.group}"

    def resolve(self, root: Field, runtimes: Runtimes, caveats: list[Caveat]) -> Field:
        """Mount the job's volumes in every task, as `createJobPod`."""
        mounts = [
            {"name": f"job-volume-{index}", "persistentVolumeClaim": {"claimName": name}}
            for index, name in enumerate(_claims(root))
        ]
        if not mounts:
            return root
        tasks = []
        for task in root.select("spec.tasks.*"):
            own = [volume.value for volume in task.select("template.spec.volumes.*")]
            tasks.append(merge(task.value, nest("template.spec.volumes", [*own, *mounts])))
        return Field(merge(root.value, nest("spec.tasks", tasks)))

    def claim_templates(self, root: Field, template: Field) -> Sequence[Field]:
        """All pods share the claims that the controller has yet to create."""
        return [
            Field({"metadata": {"name": name}, "spec": volume["volumeClaim"].value}, volume.path)
            for name, volume in _claims(root).items()
            if not volume["volumeClaimName"].text()
        ]

    def preconditions(self, root: Field, roles: Sequence[WorkloadRole]) -> Iterator[Precondition]:
        """As `waitDependsOnTaskMeetCondition`."""
        for task in root.select("spec.tasks.*"):
            for earlier in task.select("dependsOn.name.*"):
                yield task["name"].text(), earlier.text(), Milestone.READY

    def peer_groups(self, root: Field, pods: Sequence[Pod]) -> Iterator[PeerGroup]:
        """The default is that of its webhook. Without the Job, its PodGroup tells."""
        tasks = root.select("spec.tasks.*")
        default = sum(task["minAvailable"].count(task["replicas"].count(0)) for task in tasks)
        if minimum := root["spec.minAvailable"].count(0) or default:
            yield PeerGroup(pods, minimum)

    def eviction_endings(self, root: Field) -> Mapping[str, str]:
        shared = root.select("spec.policies.*")
        endings = {ANY_ROLE: _ending(root, shared)}
        for task in root.select("spec.tasks.*"):
            endings[task["name"].text()] = _ending(root, [*task.select("policies.*"), *shared])
        return endings if any(endings.values()) else {}


def _claims(root: Field) -> dict[str, Field]:
    """Return the job's volumes by the names of their claims. The controller names a new one."""
    job = root["metadata.name"].text()
    return {
        volume["volumeClaimName"].text() or f"{job}-pvc-{index}": volume
        for index, volume in enumerate(root.select("spec.volumes.*"))
    }


def _ending(root: Field, policies: Sequence[Field]) -> str:
    limit = root["spec.maxRetry"].count(0) or _RETRIES
    for event, note in _EVICTION_EVENTS.items():
        action = _action(policies, event)
        if action in _ENDING_ACTIONS:
            return f"its policy for {event} is {action}{note}; use RestartJob."
        if action in _RESTARTS and root["status.retryCount"].count(0) + 1 >= limit:
            return f"this restart reaches its maxRetry of {limit} and fails it; raise maxRetry."
    return ""


def _action(policies: Sequence[Field], event: str) -> str:
    """The first policy that matches applies."""
    for policy in policies:
        events = {item.text() for item in (policy["event"], *policy.select("events.*"))}
        if event in events or "*" in events:
            return policy["action"].text()
    return ""
