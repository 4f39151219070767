"""A Deployment's pods, joined with what their members say."""

from collections.abc import Container, Iterable

import msgspec
from msgspec.structs import replace

from springtide.replicas.model.member import Member
from springtide.replicas.model.pod import PodStage, WorkloadPod


class DeploymentPod(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """`is_ready` is the member's Ready label; `is_pod_ready` is the pod condition.

    A pod `may_hold_state` without that label while its member is down or has just restarted.
    """

    name: str
    index: int
    is_target: bool = False
    is_ready: bool = False
    is_pod_ready: bool = True
    cost: int = 0
    may_hold_state: bool = False
    revision: str = ""
    unready_stage: PodStage = PodStage.RUNNING

    @property
    def stage(self) -> PodStage:
        return PodStage.READY if self.is_pod_ready else self.unready_stage

    @property
    def takes_work(self) -> bool:
        return self.is_target and self.is_pod_ready

    @property
    def is_drained(self) -> bool:
        return not (self.is_target or self.is_ready or self.may_hold_state)


def ranked_pods(members: tuple[Member, ...]) -> tuple[DeploymentPod, ...]:
    """Return the live members, indexed by rank."""
    ordered = sorted(members, key=lambda member: (member.id, member.name))
    return tuple(
        _member_pod(member, index)
        for index, member in enumerate(ordered, start=1)
        if member.is_alive
    )


def counted_pods(
    members: Iterable[Member], pods: Iterable[WorkloadPod], lost: Container[str] = ()
) -> tuple[DeploymentPod, ...]:
    """Return all pods that are not terminating. A store that lists no `pods` has only members.

    A `lost` pod counts as drained, whatever its labels still say.
    """
    counted = {}
    for member in members:
        if member.is_stopping and not member.is_alive:
            continue
        labelled = _member_pod(member, member.index or 0)
        if member.name in lost:
            counted[member.name] = replace(labelled, is_target=False, is_ready=False)
        else:
            # The application keeps its sessions while its sidecar is down, or before it has one.
            has_registered = member.is_alive and member.started_ms > 0
            counted[member.name] = replace(
                labelled,
                may_hold_state=member.may_hold_state or not has_registered,
            )
    for pod in pods:
        known = counted.get(pod.name) or DeploymentPod(
            name=pod.name,
            index=len(counted) + 1,
            is_pod_ready=pod.stage is PodStage.READY,
            cost=pod.deletion_cost,
            may_hold_state=pod.stage >= PodStage.RUNNING,
        )
        stage = min(pod.stage, PodStage.RUNNING)
        counted[pod.name] = replace(known, revision=pod.revision, unready_stage=stage)
    return tuple(counted.values())


def _member_pod(member: Member, index: int) -> DeploymentPod:
    return DeploymentPod(
        name=member.name,
        index=index,
        is_target=member.is_target and member.is_alive,
        is_ready=member.is_ready and member.is_alive,
        is_pod_ready=member.is_pod_ready,
        cost=member.deletion_cost,
    )
