"""Watches the Deployments whose replicas may be moved, and their HPAs.

Unlike with the informers, a failure stops only the moves, and a change starts no cycle.
"""

import asyncio
from functools import partial
from typing import Any, Final

from msgspec.structs import replace

from springtide.edge.cluster import (
    DEPLOYMENTS,
    Added,
    Cluster,
    Deleted,
    InformerEvent,
    TypedResource,
    Updated,
    WatchStatus,
)
from springtide.model.move import DeploymentState
from springtide.wire.k8s.api_resources import ApiResource
from springtide.wire.k8s.successors import AUTOSCALERS, read_busy_deployment, read_deployment

_READERS: Final = {DEPLOYMENTS: read_deployment, AUTOSCALERS: read_busy_deployment}


class DeploymentWatch:
    """Knows no Deployment unless it is started."""

    def __init__(self) -> None:
        self._statuses: dict[ApiResource, WatchStatus] = {}
        self._records: dict[ApiResource, dict[str, Any]] = {DEPLOYMENTS: {}, AUTOSCALERS: {}}

    def start(self, cluster: Cluster, group: asyncio.TaskGroup) -> None:
        for resource, read in _READERS.items():
            self._statuses[resource] = WatchStatus(resource.name)
            kind = TypedResource[Any](resource, read)
            group.create_task(cluster.follow(kind, partial(self._receive, resource)))

    def deployments(self) -> dict[str, DeploymentState] | None:
        """Return `GangInput.deployments`."""
        if not all(status.is_current for status in self._statuses.values()):
            return None
        busy = set(self._records[AUTOSCALERS].values())
        return {
            f"Deployment/{key}": replace(state, may_move=False) if key in busy else state
            for key, state in self._records[DEPLOYMENTS].items()
        }

    @property
    def problems(self) -> list[str]:
        return [
            f"No replica is moved. The scheduler needs list and watch on {item.name}: {item.error}"
            for item in self._statuses.values()
            if item.error
        ]

    async def _receive(self, resource: ApiResource, event: InformerEvent[Any]) -> None:
        if isinstance(event, Deleted):
            self._records[resource].pop(event.key, None)
        elif isinstance(event, Added | Updated):
            self._records[resource][event.key] = event.record
        else:
            self._statuses[resource].update(event)
