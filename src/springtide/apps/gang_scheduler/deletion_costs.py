"""Writes the deletion costs that a cycle chose, and removes them when they no longer apply."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.gang_scheduler.context import GangContext, ref_of
from springtide.apps.gang_scheduler.planner import Decisions
from springtide.edge.cluster import (
    PODS,
    ConflictError,
    MetadataPatch,
    NotFoundError,
    TypedResource,
)
from springtide.model.deletion_costs import MANAGED_COST_ANNOTATION, cost_patch
from springtide.model.pod import Pod

INTERVAL_S: Final = 10.0
PATCHES_MAX: Final = 100
"""On average, at most so many pods are patched in each interval."""


class _Metadata(msgspec.Struct, rename="camel"):
    resource_version: str
    annotations: dict[str, str] = {}


class _StoredPod(msgspec.Struct):
    metadata: _Metadata


_STORED_POD: Final = TypedResource(PODS, msgspec.json.Decoder(_StoredPod).decode)


def outdated_costs(decisions: Decisions) -> list[tuple[Pod, int | None]]:
    """Return the pods whose cost is not the desired one, with that cost."""
    costs = decisions.deletion_costs
    return [
        (pod, costs.get(pod.uid))
        for job in decisions.jobs.values()
        for task in job.running
        if ((pod := task.pod).uid in costs or MANAGED_COST_ANNOTATION in pod.annotations)
        and cost_patch(pod.annotations, costs.get(pod.uid))
    ]


async def write_costs(context: GangContext, costs: Sequence[tuple[Pod, int | None]]) -> None:
    """Patch the pods. Each is read first, so that a cost that a user has just set survives."""
    for pod, cost in costs[:PATCHES_MAX]:
        if not context.is_leader():
            return
        with suppress(NotFoundError, ConflictError):  # A later cycle sees what has changed.
            stored = await context.cluster.read(_STORED_POD, pod.name, namespace=pod.namespace)
            if patch := cost_patch(stored.metadata.annotations, cost):
                target = replace(ref_of(pod), version=stored.metadata.resource_version)
                await context.cluster.patch(target, MetadataPatch(patch))
    # A new replica is the last to go until it has its cost, so a few patches must not delay that.
    await asyncio.sleep(INTERVAL_S * min(len(costs) / PATCHES_MAX, 1))
