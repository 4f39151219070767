"""Writes placement hints to pods. Each change also makes kube-scheduler retry the pod."""

import asyncio
from collections.abc import Sequence
from typing import Final

from springtide.apps.autoscaler.context import AutoscalerContext
from springtide.edge.cluster import (
    ClusterError,
    ConflictError,
    MetadataPatch,
    NotFoundError,
    pod_ref,
)
from springtide.model.placement_hint import HINT_ANNOTATION
from springtide.model.pod import Pod

WRITERS: Final = 8


async def write_hints(
    context: AutoscalerContext, patches: Sequence[tuple[Pod, str | None]]
) -> None:
    """Set or remove the annotations. A failure is logged and left to the next loop."""
    queue = iter(patches)

    async def write() -> str:
        for pod, text in queue:
            if not context.may_write:
                break
            try:
                target = pod_ref(pod.namespace, pod.name, uid=pod.uid)
                await context.cluster.patch(target, MetadataPatch({HINT_ANNOTATION: text}))
            except (ConflictError, NotFoundError):
                continue
            except ClusterError as error:
                return str(error)
        return ""

    errors = await asyncio.gather(*(write() for _ in patches[:WRITERS]))
    if any(errors):
        context.metrics.errors.labels("apiCallError").inc()
        context.log("hints_not_written", level="warning", message=max(errors))
