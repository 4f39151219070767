"""Records Kubernetes events with low priority, so that they never delay a pod.

Events wait briefly for other API writes, have limited concurrency and are dropped when the backlog
is full. Repeats within a minute only increase the count. Eviction from the bounded cache merely
causes a new event.
"""

import asyncio
from collections import OrderedDict
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import Final

import msgspec

from springtide.base.clock import WallClock
from springtide.base.timestamps import format_timestamp
from springtide.edge.cluster import AlreadyExistsError, Cluster
from springtide.edge.timeouts import SharedTimeout
from springtide.model.event import KubeEvent, ObjectReference, RecordEvent

QUIET_S: Final = 60.0
"""Minimum interval between writes of the same event."""
CACHE_SIZE: Final = 4096
"""The size of client-go's event cache."""

WAIT_S: Final = 5.0
"""The longest that an event waits for other writes to finish."""
CONCURRENCY_MAX: Final = 16
"""Enough to keep up with sustained binds; with fewer, the backlog grows until events are dropped."""
BACKLOG_MAX: Final = 4096
"""Backlog size; further events are dropped."""

WithTimeout = Callable[[Coroutine[object, object, None]], Coroutine[object, object, None]]
"""Runs one request with a timeout."""


class EventWrite(msgspec.Struct, frozen=True):
    """An event to create (`is_new`) or update."""

    kube_event: KubeEvent
    is_new: bool


class _CachedEvent(msgspec.Struct):
    kube_event: KubeEvent
    written_s: float


class EventAggregator:
    """Deduplicates events by pod, reason and message."""

    def __init__(self, component: str) -> None:
        self._component = component
        self._recent: OrderedDict[tuple[str, str, str], _CachedEvent] = OrderedDict()

    def observe(self, event: RecordEvent, *, now_s: float) -> EventWrite | None:
        """Count the event and return the write to make, or None for a recent repeat."""
        key = (event.uid, event.reason, event.message)
        cached = self._recent.get(key)
        if cached is None:
            return self._create(key, event, now_s=now_s)
        self._recent.move_to_end(key)
        repeated = msgspec.structs.replace(
            cached.kube_event,
            count=cached.kube_event.count + 1,
            last_timestamp=format_timestamp(now_s),
        )
        cached.kube_event = repeated
        if now_s - cached.written_s < QUIET_S:
            return None
        cached.written_s = now_s
        return EventWrite(repeated, is_new=False)

    def _create(self, key: tuple[str, str, str], event: RecordEvent, *, now_s: float) -> EventWrite:
        kube_event = KubeEvent(
            # Like client-go, make the name unique with a nanosecond timestamp.
            name=f"{event.name}.{int(now_s * 1e9):x}{len(self._recent) & 0xFF:02x}",
            namespace=event.namespace or "default",
            regarding=ObjectReference(
                kind=event.kind,
                name=event.name,
                namespace=event.namespace,
                uid=event.uid,
                api_version=event.api_version,
            ),
            reason=event.reason,
            message=event.message,
            component=self._component,
            first_timestamp=format_timestamp(now_s),
            last_timestamp=format_timestamp(now_s),
            is_warning=event.is_warning,
        )
        self._recent[key] = _CachedEvent(kube_event, now_s)
        if len(self._recent) > CACHE_SIZE:
            self._recent.popitem(last=False)
        return EventWrite(kube_event, is_new=True)


class EventRecorder:
    """Writes events. `quiet` is set while no other write is pending."""

    def __init__(self, cluster: Cluster, wall_clock: WallClock, *, component: str) -> None:
        self._cluster = cluster
        self._wall_clock = wall_clock
        self._aggregator = EventAggregator(component)
        self._slots = asyncio.Semaphore(CONCURRENCY_MAX)
        self.quiet = asyncio.Event()
        self.quiet.set()

    async def record(self, event: RecordEvent, with_timeout: WithTimeout) -> None:
        """Write an event, or only count it if it is a recent repeat. Raises `ClusterError`."""
        pending = self._aggregator.observe(event, now_s=self._wall_clock.unix_s())
        if pending is None:
            return
        if not self.quiet.is_set():
            with suppress(TimeoutError), SharedTimeout(WAIT_S):
                await self.quiet.wait()
        write = self._cluster.record if pending.is_new else self._cluster.recount
        # The event already exists if the response to an earlier attempt was lost.
        async with self._slots:
            with suppress(AlreadyExistsError):
                await with_timeout(write(pending.kube_event))
