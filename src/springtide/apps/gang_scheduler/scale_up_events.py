"""Watches autoscalers' Events on pods. A failure of this watch does not stop scheduling."""

import asyncio
from contextlib import suppress
from functools import partial
from typing import Any, Final

from springtide.apps.gang_scheduler.context import GangContext
from springtide.edge.cluster import (
    Added,
    Deleted,
    InformerEvent,
    TypedResource,
    Updated,
    WatchScope,
    WatchStatus,
)
from springtide.model.event import InputEvent
from springtide.state.gang_policies.scale_ups import AUTOSCALERS, read_scale_ups
from springtide.wire.k8s.api_resources import EVENTS
from springtide.wire.k8s.input_events import read_event

_LIST_S_MAX: Final = 5.0


class ScaleUpEvents:
    """Collects the autoscalers' Events during one term as the leader."""

    def __init__(self, context: GangContext) -> None:
        self._context = context
        self._events: dict[str, InputEvent] = {}
        self._statuses = {source: WatchStatus(EVENTS.name) for source in AUTOSCALERS}
        self._scale_ups: dict[str, float | None] | None = None
        self._answered = asyncio.Event()

    async def start(self, group: asyncio.TaskGroup) -> None:
        """Begin to watch, and wait briefly, so that the first cycle knows of earlier requests."""
        kind = TypedResource[Any](EVENTS, read_event)
        for source, status in self._statuses.items():
            scope = WatchScope(fields=f"involvedObject.kind=Pod,source={source}")
            receive = partial(self._receive, status)
            group.create_task(self._context.cluster.follow(kind, receive, scope=scope))
        with suppress(TimeoutError):
            async with asyncio.timeout(_LIST_S_MAX):
                await self._answered.wait()

    def scale_ups(self) -> dict[str, float | None]:
        """Return, by pod uid, when a node was first requested, or None after a refusal."""
        if self._scale_ups is None:
            self._scale_ups = read_scale_ups(self._events.values())
        return self._scale_ups

    @property
    def problems(self) -> list[str]:
        failures = [status.failure for status in self._statuses.values() if status.failure]
        effect = "Events cannot be watched, so a job may evict while its new node starts."
        return [f"{effect} {failure}" for failure in failures[:1]]

    async def _receive(self, status: WatchStatus, event: InformerEvent[Any]) -> None:
        self._scale_ups = None
        if isinstance(event, Deleted):
            self._events.pop(event.key, None)
        elif not isinstance(event, Added | Updated):
            status.update(event)
            if all(item.is_synced or item.error for item in self._statuses.values()):
                self._answered.set()
        elif event.record:
            self._events[event.key] = event.record[1]
