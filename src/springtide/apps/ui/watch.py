"""Reads and counts a live cluster again after each change that matters, and as time passes."""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Sequence
from contextlib import suppress
from time import thread_time
from typing import Final, Never, Protocol

from msgspec.structs import replace

from springtide.apps.ui.changes import is_news
from springtide.apps.ui.counted_state import CountedState
from springtide.apps.ui.feed import ReportFeed
from springtide.apps.ui.reports import Reports
from springtide.apps.usage.samples.history import Measurement
from springtide.apps.why.wait import pacing
from springtide.edge.cluster.errors import GoneError
from springtide.edge.json_log import Log, log_exception
from springtide.edge.kube.mirror import ObjectChange, ObjectMirror
from springtide.edge.machine import MachineWallClock
from springtide.model.pod import Pod
from springtide.state.timeline.events import event_subjects
from springtide.wire.documents import DecodedInput

PAUSE_S: Final = 0.25
"""Changes within this time are counted together."""
TICK_S: Final = 1.0
UNSEEN_RATIO: Final = 10
"""Without a browser, only the tide needs the counts. A pause is then this many times their CPU time."""
RECHECK_S: Final = 60.0
"""A status goes stale and a new node overdue without any change."""
RECHECK_RATIO: Final = 50
MEASURE_S: Final = 1800.0
"""Reading the window again is costly for Prometheus."""
MEASURE_RETRY_S: Final = 300.0

Read = Callable[[], DecodedInput]


class Source(Protocol):
    def capture(self) -> Read:
        """Return the function that decodes the cluster as it is now."""

    async def follow_events(self, namespaces: Collection[str]) -> None:
        """Make sure that the events of these namespaces are read, if they may be."""


class ClusterWatcher:
    """Feeds the page with the input that `source` takes from the mirror."""

    def __init__(
        self,
        mirror: ObjectMirror,
        source: Source,
        feed: ReportFeed,
        autoscaler_namespace: str,
    ) -> None:
        self.has_read = asyncio.Event()
        self._mirror = mirror
        self._source = source
        self._feed = feed
        self._namespace = autoscaler_namespace
        self._state = CountedState(feed.builder.policies)
        self._pods: Sequence[Pod] = ()
        self._waiting: set[tuple[str, str]] = set()
        self._events: list[ObjectChange] | None = None
        self._has_news, self._changed = True, asyncio.Event()
        self._basis: object = None
        self._cost_s, self._error = 0.0, ""
        mirror.on_change = self._on_change

    async def run(self, log: Log) -> Never:
        """Update the feed until cancelled."""
        now_s = asyncio.get_running_loop().time
        while True:
            unread = len(self._mirror.unread)
            await self._update(log)
            counted_s = now_s()
            await self._source.follow_events({namespace for namespace, _ in self._waiting})
            while True:
                self._mirror.check()
                self._feed.set_stale(self._error or self._outage())
                if len(self._mirror.unread) != unread:
                    self._has_news = True
                    self._changed.set()
                if self._is_due(now_s() - counted_s):
                    break
                if self._changed.is_set():
                    await asyncio.sleep(PAUSE_S)
                with suppress(TimeoutError):
                    async with asyncio.timeout(TICK_S):
                        await self._changed.wait()

    async def measure(self, read: Callable[[Sequence[Pod]], Awaitable[Measurement]]) -> Never:
        """Keep the measured use current until cancelled."""
        while True:
            await self.has_read.wait()
            measurement = self._feed.builder.measurement = await read(self._pods)
            self._changed.set()
            await asyncio.sleep(MEASURE_RETRY_S if measurement.error else MEASURE_S)

    def _on_change(self, change: ObjectChange) -> None:
        if self._events is not None and change.resource.kind == "Event":
            # It may be about a pod that the running count is the first to see.
            self._events.append(change)
        elif not self._has_news and is_news(change, self._waiting):
            self._has_news = True
            self._changed.set()

    def _is_due(self, paused_s: float) -> bool:
        if self._changed.is_set():
            unseen_s = 0 if self._feed.has_browser else UNSEEN_RATIO * self._cost_s
            return paused_s >= max(PAUSE_S, unseen_s)
        if any(resource.is_essential for resource in self._mirror.interrupted):
            # Old objects at a later time would make steps overdue that may be done.
            return False
        recheck_s = min(RECHECK_RATIO * self._cost_s, pacing.RECHECK_S)
        return (self._feed.has_aged and not self._error) or paused_s >= max(RECHECK_S, recheck_s)

    def _outage(self) -> str:
        for resource, error in self._mirror.interrupted.items():
            # The watch of a quiet kind expires routinely.
            if resource.is_essential or not isinstance(error, GoneError):
                return f"{resource.name}: {error}"
        return ""

    async def _update(self, log: Log) -> None:
        is_new = self._has_news or self._feed.has_aged or bool(self._error)
        self._has_news, self._error, self._events = False, "", []
        self._changed.clear()
        read_s, notes = MachineWallClock().unix_s(), self._mirror.polling_notes()
        try:
            decoded, counts = await asyncio.to_thread(self._count, self._source.capture(), notes)
            # New samples or a status that has gone stale change the answers on the same objects.
            autoscaler = counts["autoscaler"]
            basis = counts["counted"].basis, decoded.groups, autoscaler and autoscaler.activity
            is_new, self._basis = is_new or basis != self._basis, basis
            self._feed.update(decoded, counts, read_s=read_s, is_new=is_new)
            self.has_read.set()
        except Exception as error:  # noqa: BLE001 - the next change may repair the cause
            log_exception(log, "reports", error)
            self._error = f"The reports could not be updated: {error}"
            self._state = CountedState(self._feed.builder.policies)
        events, self._events = self._events, None
        for change in events:
            self._on_change(change)

    def _count(self, read: Read, notes: Sequence[str]) -> tuple[DecodedInput, Reports]:
        builder, started_s = self._feed.builder, thread_time()
        decoded = builder.with_groups(read())
        decoded = replace(decoded, notes=(*decoded.notes, *notes))
        self._pods, self._waiting = decoded.pods, set(event_subjects(decoded, ()))
        with self._state.of(decoded) as state:
            counts = builder.count(decoded, state, autoscaler_namespace=self._namespace)
        self._cost_s = thread_time() - started_s
        return decoded, counts
