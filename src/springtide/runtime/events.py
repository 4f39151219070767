"""Writes events for people, after everything else.

They wait a little while changes of the cluster are to be made, a few are written at once, and of very many
some are not told: an event must never hold up a pod.
"""

import asyncio
from collections import OrderedDict
from collections.abc import Callable, Coroutine
from contextlib import suppress
from datetime import UTC, datetime
from typing import Final

import msgspec

from springtide.base.clock import WallClock
from springtide.edge.cluster import AlreadyExistsError, Cluster
from springtide.model.event import KubeEvent, ObjectReference, RecordEvent

QUIET_S: Final = 60.0
"""So long nothing is said again about a pod for the same reason."""
CACHE_SIZE: Final = 4096
"""The size of client-go's event cache."""

WAIT_S: Final = 5.0
"""So long an event waits at the most for a moment in which nothing else is to be done."""
CONCURRENCY_MAX: Final = 16
"""Enough to keep up with sustained binds; with fewer, the backlog grows until events are dropped."""
WAITING_MAX: Final = 4096
"""Events that wait; what comes beyond is not told."""

WithTimeout = Callable[[Coroutine[object, object, None]], Coroutine[object, object, None]]
"""Does one request within its deadline."""


class EventWrite(msgspec.Struct, frozen=True):
    """An event to be written; `is_new` says that it has to be created."""

    occurrence: KubeEvent
    is_new: bool


class _CachedEvent(msgspec.Struct):
    occurrence: KubeEvent
    told_s: float


class EventAggregator:
    """What was said, and what is to be said next."""

    def __init__(self, component: str) -> None:
        self._component = component
        self._said: OrderedDict[tuple[str, str, str], _CachedEvent] = OrderedDict()

    def note(self, event: RecordEvent, *, now_s: float) -> EventWrite | None:
        """Return what to write about this, None if it was said just now."""
        key = (event.uid, event.reason, event.message)
        known = self._said.get(key)
        if known is None:
            return self._begin(key, event, now_s=now_s)
        self._said.move_to_end(key)
        again = msgspec.structs.replace(
            known.occurrence, count=known.occurrence.count + 1, last=_timestamp(now_s)
        )
        known.occurrence = again
        if now_s - known.told_s < QUIET_S:
            return None
        known.told_s = now_s
        return EventWrite(again, is_new=False)

    def _begin(self, key: tuple[str, str, str], event: RecordEvent, *, now_s: float) -> EventWrite:
        occurrence = KubeEvent(
            # As client-go names them: unique, because no two are of the same nanosecond.
            name=f"{event.name}.{int(now_s * 1e9):x}{len(self._said) & 0xFF:02x}",
            namespace=event.namespace,
            regarding=ObjectReference(
                kind="Pod", name=event.name, namespace=event.namespace, uid=event.uid
            ),
            reason=event.reason,
            message=event.message,
            component=self._component,
            first=_timestamp(now_s),
            last=_timestamp(now_s),
            is_warning=event.is_warning,
        )
        self._said[key] = _CachedEvent(occurrence, now_s)
        if len(self._said) > CACHE_SIZE:
            self._said.popitem(last=False)
        return EventWrite(occurrence, is_new=True)


def _timestamp(now_s: float) -> str:
    return datetime.fromtimestamp(now_s, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


class EventRecorder:
    """Writes events; `quiet` is set while nothing else is to be done."""

    def __init__(self, cluster: Cluster, calendar: WallClock, *, component: str) -> None:
        self._cluster = cluster
        self._calendar = calendar
        self._occurrences = EventAggregator(component)
        self._turns = asyncio.Semaphore(CONCURRENCY_MAX)
        self.quiet = asyncio.Event()
        self.quiet.set()

    async def announce(self, event: RecordEvent, in_time: WithTimeout) -> None:
        """Write an event, or raise ClusterFault; what was said just now is only counted."""
        say = self._occurrences.note(event, now_s=self._calendar.unix_s())
        if say is None:
            return
        with suppress(TimeoutError):
            async with asyncio.timeout(WAIT_S):
                await self.quiet.wait()
        write = self._cluster.record if say.is_new else self._cluster.recount
        # One of that name is there where the answer to an earlier try was lost.
        async with self._turns:
            with suppress(AlreadyExistsError):
                await in_time(write(say.occurrence))
