"""Tells pods with ResourceClaims why they wait, if the API server has no DRA that we can use.

Kubernetes 1.30 and 1.31 have only alpha versions. A pod whose ResourceClaims cannot be read is not
pending for the engine, so nothing is evicted for the pod, but no cycle reports on it either.
"""

from collections.abc import Iterator
from typing import Final

from springtide.apps.gang_scheduler import conditions
from springtide.apps.gang_scheduler.context import GangContext
from springtide.edge.cluster.kinds import RESOURCE_CLAIMS
from springtide.model.gang_job import Waiting, WaitReason
from springtide.model.pod import Pod

_MESSAGE: Final = (
    "it has a resource claim, and the API server serves none of the versions "
    f"{', '.join(RESOURCE_CLAIMS.versions)} of {RESOURCE_CLAIMS.group}; "
    "turn on DRA in Kubernetes 1.32 or later"
)


def find_untold(context: GangContext) -> Iterator[Pod]:
    """Yield the pods that wait for this reason, and do not show it yet."""
    if context.informers.is_served(RESOURCE_CLAIMS):
        return
    for pod in context.informers.cache.unbound.values():
        is_ours = pod.spec.scheduler_name == context.scheduler_name
        if is_ours and pod.spec.device_claims and pod.scheduled_message != _MESSAGE:
            yield pod


async def tell(context: GangContext, pod: Pod) -> None:
    """Set the pod's condition. It is not `Unschedulable`, because a new node would not help."""
    condition = conditions.pod_condition(Waiting(WaitReason.INVALID, _MESSAGE))
    await conditions.write_pod_status(context, pod, condition, None)
