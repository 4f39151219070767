"""Reads the Job or operator's resource that owns a pod or a PodGroup."""

from collections.abc import Iterator
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.apps.gang_scheduler.context import GangContext
from springtide.edge.cluster import NotFoundError, NotServedError, TypedResource
from springtide.model.pod import Owner
from springtide.wire.k8s.api_resources import QUEUED_WORKLOADS

_OPERATORS_DEFAULT: Final = "volcano"
"""The scheduler that operators give to the pods of a Volcano PodGroup if none is named."""


def is_readable(kind: str) -> bool:
    return any(resource.kind == kind for resource in QUEUED_WORKLOADS)


async def read_owner(context: GangContext, namespace: str, owner: Owner) -> dict[str, Any] | None:
    """Return the object, or None if it is gone or of another kind. May raise ClusterError.

    An owner without a uid matches by its name.
    """
    for resource in (resource for resource in QUEUED_WORKLOADS if resource.kind == owner.kind):
        for version in resource.versions:
            kind = TypedResource[Any](replace(resource, versions=(version,)), msgspec.json.decode)
            try:
                obj: dict[str, Any] = await context.cluster.read(
                    kind, owner.name, namespace=namespace
                )
            except (NotFoundError, NotServedError):
                continue
            if owner.uid in {"", obj["metadata"]["uid"]}:
                return obj
    return None


def scheduler_names(owner: dict[str, Any]) -> set[str]:
    """Return the schedulers that a workload names for its pods."""
    return set(_scheduler_names(owner.get("spec"))) or {_OPERATORS_DEFAULT}


def _scheduler_names(value: object) -> Iterator[str]:
    if isinstance(value, dict):
        if isinstance(name := value.get("schedulerName"), str) and name:
            yield name
        value = list(value.values())
    for item in value if isinstance(value, list) else ():
        yield from _scheduler_names(item)
