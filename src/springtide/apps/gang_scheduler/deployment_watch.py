"""Watches Deployments for the limits of their rolling updates and, for moves, their HPAs.

Unlike a failure of the informers, a failure of these watches does not stop scheduling.
"""

import asyncio
from typing import Final, NamedTuple

import msgspec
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
from springtide.model.update import UpdateBounds
from springtide.wire.k8s.successors import AUTOSCALERS, read_busy_deployment, read_deployment
from springtide.wire.k8s.update_bounds import read_update_bounds

_NO_MOVES: Final = "No replica is moved."
_NO_BOUNDS: Final = "The pods of an update wait for reservation-timeout before they evict."


class _Record(NamedTuple):
    """What is kept of a Deployment. It has a `state` only if replicas are moved."""

    bounds: UpdateBounds
    state: DeploymentState | None


class DeploymentWatch:
    """Follows Deployments and HPAs, and reports none while a watch is not up to date."""

    def __init__(self, *, moves_replicas: bool) -> None:
        self._moves_replicas = moves_replicas
        self._status = WatchStatus(DEPLOYMENTS.name)
        self._autoscaler_status = WatchStatus(AUTOSCALERS.name)
        self._bounds: dict[str, UpdateBounds] = {}
        self._states: dict[str, DeploymentState] = {}
        self._busy: dict[str, str] = {}

    def start(self, cluster: Cluster, group: asyncio.TaskGroup) -> None:
        deployments = TypedResource(DEPLOYMENTS, self._read)
        group.create_task(cluster.follow(deployments, self._on_deployment))
        if self._moves_replicas:
            autoscalers = TypedResource(AUTOSCALERS, read_busy_deployment)
            group.create_task(cluster.follow(autoscalers, self._on_autoscaler))

    def update_bounds(self) -> dict[str, UpdateBounds]:
        """Return each Deployment's update limits. Stale ones could keep a service from evicting."""
        return dict(self._bounds) if self._status.is_current else {}

    def deployments(self) -> dict[str, DeploymentState] | None:
        """Return the Deployments whose replicas could move, or None while they are not known."""
        if not self._moves_replicas:
            return {}
        if not (self._status.is_current and self._autoscaler_status.is_current):
            return None
        busy = {f"Deployment/{key}" for key in self._busy.values()}
        return {
            workload: replace(state, may_move=False) if workload in busy else state
            for workload, state in self._states.items()
        }

    @property
    def problems(self) -> list[str]:
        effect = f"{_NO_BOUNDS} {_NO_MOVES}" if self._moves_replicas else _NO_BOUNDS
        return [
            f"{text} {status.failure}"
            for status, text in ((self._status, effect), (self._autoscaler_status, _NO_MOVES))
            if status.failure
        ]

    def _read(self, data: msgspec.Raw) -> _Record:
        state = read_deployment(data) if self._moves_replicas else None
        return _Record(read_update_bounds(data), state)

    async def _on_deployment(self, event: InformerEvent[_Record]) -> None:
        if isinstance(event, Deleted):
            self._bounds.pop(f"Deployment/{event.key}", None)
            self._states.pop(f"Deployment/{event.key}", None)
        elif isinstance(event, Added | Updated):
            self._bounds[f"Deployment/{event.key}"] = event.record.bounds
            if event.record.state:
                self._states[f"Deployment/{event.key}"] = event.record.state
        else:
            self._status.update(event)

    async def _on_autoscaler(self, event: InformerEvent[str]) -> None:
        if isinstance(event, Deleted):
            self._busy.pop(event.key, None)
        elif isinstance(event, Added | Updated):
            self._busy[event.key] = event.record
        else:
            self._autoscaler_status.update(event)
