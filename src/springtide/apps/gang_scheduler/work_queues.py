"""Fails a Job that would otherwise be Complete without the work of its evicted pods.

A Job without `completions` replaces no pod after its first success, and is Complete once no pod is
left. With the condition FailureTarget, the Job controller ends it as Failed instead.
"""

from contextlib import suppress
from typing import Final

from springtide.apps.gang_scheduler.context import GangContext
from springtide.apps.gang_scheduler.owners import read_owner
from springtide.base.timestamps import format_timestamp
from springtide.edge.cluster import ConflictError, NotFoundError, ObjectRef
from springtide.model.pod import Owner
from springtide.wire.k8s.api_resources import JOBS
from springtide.wire.k8s.controllers.missing import JOB_ENDED
from springtide.wire.k8s.eviction_terms import EvictionTerms

_MESSAGE: Final = "Pods were evicted with their work unfinished. Submit the Job again."
_TRIES_MAX: Final = 5


async def fail_job(context: GangContext, terms: EvictionTerms) -> bool:
    """Set FailureTarget on a Job. Return False if the Job is gone, or is ending already."""
    key = terms.key
    for _ in range(_TRIES_MAX):
        owner = Owner(kind=key.kind, name=key.name, uid=terms.uid)
        job = await read_owner(context, key.namespace, owner, [JOBS])
        if job is None:
            return False
        conditions = job["status"].get("conditions", [])
        if any(item["type"] in JOB_ENDED and item["status"] == "True" for item in conditions):
            return False
        condition = {
            "type": "FailureTarget",
            "status": "True",
            "reason": "EvictionEndsJob",
            "message": _MESSAGE,
            "lastTransitionTime": format_timestamp(context.wall_clock.unix_s()),
        }
        version = job["metadata"]["resourceVersion"]
        target = ObjectRef(resource=JOBS, namespace=key.namespace, name=key.name, version=version)
        with suppress(ConflictError, NotFoundError):
            await context.cluster.patch_status(target, {"conditions": [*conditions, condition]})
            context.log("failed_job", job=key.label)
            return True
    raise ConflictError(f"{key.label} keeps changing. Its pods are evicted later.")
