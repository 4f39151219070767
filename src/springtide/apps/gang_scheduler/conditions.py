"""Writes the status of pending pods and of PodGroups.

Each write reads the object first and is conditional on its version, so it preserves the conditions
of other controllers and cannot mark a pod as unschedulable after it was bound.
"""

from collections.abc import Mapping
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.apps.gang_scheduler.context import GangContext, ref_of
from springtide.apps.gang_scheduler.state_store import MESSAGE_CHARS_MAX
from springtide.base.timestamps import format_timestamp
from springtide.edge.cluster import NotFoundError, ObjectRef, TypedResource
from springtide.model.gang import GangApi, PodGroup
from springtide.model.gang_job import NODE_SHORTAGES, Job, Waiting, WaitReason
from springtide.model.pod import UNSCHEDULABLE, Pod
from springtide.wire.k8s.api_resources import RESOURCES

Status = dict[str, Any]

_GROUPS: Final = {resource.group: resource for resource in RESOURCES if resource.kind == "PodGroup"}
_INITIALLY_SCHEDULED: Final = "PodGroupInitiallyScheduled"


def pod_condition(waiting: Waiting) -> dict[str, str]:
    """Return the PodScheduled condition. Autoscalers add nodes only for `Unschedulable`."""
    reason = UNSCHEDULABLE if waiting.reason in NODE_SHORTAGES else waiting.reason.value
    return _condition("PodScheduled", reason, waiting.message, is_true=False)


def group_status(job: Job, api: str, waiting: Waiting | None) -> Status | None:
    """Return a PodGroup's status in the terms of its API, or None if there is nothing to say."""
    is_scheduled = len(job.running) + job.succeeded >= job.minimum
    if is_scheduled:
        reason, message = "Scheduled", ""
    elif waiting is not None:
        reason, message = waiting.reason.value, waiting.message
    else:
        return None
    if api == GangApi.WORKLOAD:
        reason = reason if is_scheduled else UNSCHEDULABLE
        return {
            "conditions": [_condition(_INITIALLY_SCHEDULED, reason, message, is_true=is_scheduled)]
        }
    running = sum(task.pod.phase == "Running" for task in job.running)
    counts = {"running": running, "succeeded": job.succeeded, "failed": len(job.failed)}
    if api == GangApi.COSCHEDULING:
        phase = "Running" if running + job.succeeded >= job.minimum else "Scheduling"
        return {**counts, "phase": "Finished" if job.succeeded >= job.minimum else phase}
    # In the phase Pending, Volcano's job controller would not recreate pods.
    phase = ("Running" if job.tasks else "Completed") if is_scheduled else "Inqueue"
    conditions = [
        _condition("Scheduled", reason, message, is_true=is_scheduled),
        _condition(UNSCHEDULABLE, reason, message, is_true=not is_scheduled),
    ]
    return {**counts, "phase": phase, "conditions": conditions}


def enqueue_status(problem: str) -> Status:
    """Return the status of a new Volcano PodGroup, which is admitted unless it has a problem."""
    if not problem:
        return {"phase": "Inqueue"}
    condition = _condition(UNSCHEDULABLE, WaitReason.QUEUE.value, problem, is_true=True)
    return {"phase": "Pending", "conditions": [condition]}


async def write_pod_status(
    context: GangContext, pod: Pod, condition: Mapping[str, str] | None, nominated: str | None
) -> None:
    """Set a condition of a pod, if any, and set or clear its nomination, unless it is bound."""
    status: Status = {"conditions": [condition]} if condition else {}
    await _update(context, ref_of(pod), status | {"nominatedNodeName": nominated})


async def write_group_status(context: GangContext, group: PodGroup, status: Status) -> None:
    """Update the status of a PodGroup, if it still exists."""
    target = ObjectRef(
        resource=_GROUPS[group.api], namespace=group.namespace, name=group.name, uid=group.uid
    )
    await _update(context, target, status)


async def _update(context: GangContext, target: ObjectRef, status: Status) -> None:
    kind = TypedResource[Any](target.resource, msgspec.json.decode)
    try:
        current = await context.cluster.read(kind, target.name, namespace=target.namespace)
    except NotFoundError:
        return
    old = current.get("status") or {}
    conditions = {condition.get("type"): condition for condition in old.get("conditions") or ()}
    is_final = conditions.get(_INITIALLY_SCHEDULED, {}).get("status") == "True"
    if (
        is_final
        or current["metadata"]["uid"] != target.uid
        or current.get("spec", {}).get("nodeName")
    ):
        return
    for condition in status.get("conditions", ()):
        before = conditions.get(condition["type"], {})
        if before.get("status") != condition["status"]:
            before = {"lastTransitionTime": format_timestamp(context.wall_clock.unix_s())}
        conditions[condition["type"]] = before | condition
    if conditions:
        status = status | {"conditions": list(conditions.values())}
    if any(old.get(key) != value for key, value in status.items()) and context.is_leader():
        target = replace(target, version=current["metadata"]["resourceVersion"])
        if target.resource.group == GangApi.VOLCANO:
            await context.cluster.patch_inline_status(target, status)
        else:
            await context.cluster.patch_status(target, status)


def _condition(kind: str, reason: str, message: str, *, is_true: bool) -> dict[str, str]:
    message = message[:MESSAGE_CHARS_MAX]
    return {"type": kind, "status": str(is_true), "reason": reason, "message": message}
