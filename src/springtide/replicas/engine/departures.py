"""Which pods a lower count would delete."""

from collections.abc import Sequence

from msgspec.structs import replace

from springtide.replicas.engine.deployment.plan import safe_count
from springtide.replicas.engine.deployment.pods import counted_pods
from springtide.replicas.engine.deployment.view import DeploymentView
from springtide.replicas.engine.workload_changes import StatefulSetView
from springtide.replicas.model.member import Member
from springtide.replicas.model.pod import WorkloadPod
from springtide.replicas.model.status import ScalingStatus


def departing_members(
    view: DeploymentView | StatefulSetView,
    status: ScalingStatus,
    members: Sequence[Member],
    pods: Sequence[WorkloadPod],
    *,
    count: int,
    lost: frozenset[str],
) -> set[str] | None:
    """Return the members that `count` may delete, or None if they are no longer those planned.

    `members`, `pods` and `lost` are newer than the view.
    """
    names = {pod.name for pod in pods}
    present = [member for member in members if member.name in names]
    if isinstance(view, StatefulSetView):
        return {member.name for member in present if (member.index or 0) > count}
    if names != {pod.name for pod in view.pods}:
        return None
    view = replace(view, pods=counted_pods(members, pods, lost))
    if count < safe_count(view, status, is_returning=False):
        return None
    drained = {pod.name for pod in view.pods if pod.is_drained}
    return drained.intersection(status.victims, (member.name for member in present))
