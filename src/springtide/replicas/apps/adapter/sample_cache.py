"""Stale-while-revalidate cache of the samples of each metric.

One query for all workloads serves every request. If that table has expired, or the full query is
too expensive, a request runs a narrow query for its own workload. When too many do so at once, they
wait for the full query. After a failure the last table is used for the metric's `hold` time.
"""

import asyncio
from collections.abc import Iterable
from typing import Final, Never

from springtide.base.clock import Clock, WallClock
from springtide.edge.json_log import Log
from springtide.replicas.apps.adapter.metrics import AdapterMetrics
from springtide.replicas.apps.adapter.queries import build_table_from_vector, metric_query
from springtide.replicas.engine.metrics import MetricDefinition, SampleKey, SampleTable
from springtide.replicas.prometheus import (
    PrometheusClient,
    PrometheusError,
    QueryRejectedError,
    QueryResultTooLargeError,
    QueryTimeoutError,
)

RETRY_S: Final = 1.0
"""Minimum delay after a failed query."""
IDLE_REFRESH_S: Final = 60.0
"""Refresh interval of a metric that gets no requests."""
NARROW_MAX: Final = 4
"""Maximum number of concurrent single-workload queries."""
QUEUE_TIMEOUT_S: Final = 2.0
"""Maximum wait for one of those slots."""
OVERLOAD_BACKOFF_S: Final = 30.0
"""Pause of full queries after a repeated overload error; narrow queries continue."""
OVERLOAD_ERRORS: Final = (QueryTimeoutError, QueryResultTooLargeError, QueryRejectedError)
"""Errors of a full query after which a narrow one may still succeed."""
STALE_FACTOR: Final = 2
"""A table is served without waiting for up to this many refresh intervals."""


class SampleCache:
    def __init__(
        self,
        prometheus: PrometheusClient,
        metrics: Iterable[MetricDefinition],
        *,
        clock: Clock,
        calendar: WallClock,
        figures: AdapterMetrics,
        log: Log,
    ) -> None:
        self._prometheus = prometheus
        self._clock = clock
        self._wall_clock = calendar
        self._metrics = figures
        self._log = log
        self._entries = {each.name: _CacheEntry(each) for each in metrics}

    async def table(self, metric: MetricDefinition, place: SampleKey) -> SampleTable | None:
        """Return a table that covers `place`, or None if no query has succeeded yet."""
        entry = self._entries[metric.name]
        table, now_s = entry.table, self._clock.monotonic_s()
        age_s = None if table is None else now_s - table.seen_s
        if age_s is not None and age_s < metric.refresh_s:
            return table
        if entry.task is None and now_s >= entry.retry_s:
            entry.task = asyncio.create_task(self._renew(entry))
        if age_s is not None and age_s < STALE_FACTOR * metric.refresh_s:
            return table
        if entry.may_be_narrow(now_s):
            narrow = await self._narrow(entry, place)
            if narrow is not None:
                return narrow
        if entry.task is not None:
            await asyncio.shield(entry.task)
        return entry.table

    async def look(self) -> Never:
        """Refresh every metric at start and each minute, to detect ambiguous series names."""
        while True:
            for entry in self._entries.values():
                if entry.task is None:
                    entry.task = asyncio.create_task(self._renew(entry))
                await asyncio.shield(entry.task)
            await asyncio.sleep(IDLE_REFRESH_S)

    async def close(self) -> None:
        """Cancel the queries in flight."""
        tasks: list[asyncio.Task[None] | asyncio.Task[SampleTable | None]] = []
        for each in self._entries.values():
            tasks += each.narrow.values()
            tasks += [] if each.task is None else [each.task]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def _renew(self, entry: "_CacheEntry") -> None:
        metric = entry.metric
        try:
            entry.table = await self._request(metric, None)
            self._metrics.checked(metric.name, is_clear=entry.table.is_clear)
            self._log_outcome(entry, "")
        except PrometheusError as error:
            now_s = self._clock.monotonic_s()
            if isinstance(error, OVERLOAD_ERRORS):
                entry.retry_s = now_s + (OVERLOAD_BACKOFF_S if entry.fault else RETRY_S)
            else:
                entry.retry_s = entry.narrow_retry_s = now_s + RETRY_S
            self._log_outcome(entry, str(error))
            self._metrics.failed(metric.name, error.outcome)
        finally:
            entry.task, entry.was_asked = None, True

    async def _narrow(self, entry: "_CacheEntry", place: SampleKey) -> SampleTable | None:
        """Query one workload, or return None on failure. Concurrent callers share the query."""
        task = entry.narrow.get(place)
        if task is None:
            task = entry.narrow[place] = asyncio.create_task(self._narrowed(entry, place))
            task.add_done_callback(lambda _: entry.narrow.pop(place, None))
        return await asyncio.shield(task)

    async def _narrowed(self, entry: "_CacheEntry", place: SampleKey) -> SampleTable | None:
        try:
            async with asyncio.timeout(QUEUE_TIMEOUT_S):
                await entry.turns.acquire()
        except TimeoutError:
            return None
        try:
            now_s = self._clock.monotonic_s()
            if entry.table is not None and now_s - entry.table.seen_s < entry.metric.refresh_s:
                return entry.table
            if now_s < entry.narrow_retry_s:
                return None
            found = await self._request(entry.metric, place)
            entry.narrow_fault = ""
        except PrometheusError as error:
            entry.retry_s = entry.narrow_retry_s = self._clock.monotonic_s() + RETRY_S
            self._metrics.failed(entry.metric.name, error.outcome)
            if str(error) not in (entry.fault, entry.narrow_fault):
                self._log(
                    "query_failed", is_fault=True, metric=entry.metric.name, message=str(error)
                )
            entry.narrow_fault = str(error)
            return None
        else:
            return found
        finally:
            entry.turns.release()

    async def _request(self, metric: MetricDefinition, place: SampleKey | None) -> SampleTable:
        seen_s, unix_s = self._clock.monotonic_s(), self._wall_clock.unix_s()
        vector = await self._prometheus.query(metric_query(metric, place))
        if vector.warnings:
            self._log("query_warned", is_fault=True, metric=metric.name, said=vector.warnings[0])
        steps = build_table_from_vector(metric, vector, unix_s=unix_s, seen_s=seen_s)
        while True:
            try:
                next(steps)
            except StopIteration as done:
                table: SampleTable = done.value
                self._metrics.renewed(metric.name)
                return table
            await asyncio.sleep(0)

    def _log_outcome(self, entry: "_CacheEntry", error: str) -> None:
        """Log each distinct error once, and the recovery from it."""
        if error and error != entry.fault:
            self._log("query_failed", is_fault=True, metric=entry.metric.name, message=error)
        elif entry.fault and not error:
            self._log("query_answered", metric=entry.metric.name)
        entry.fault = error


class _CacheEntry:
    def __init__(self, metric: MetricDefinition) -> None:
        self.metric = metric
        self.table: SampleTable | None = None
        self.task: asyncio.Task[None] | None = None
        self.turns = asyncio.Semaphore(NARROW_MAX)
        self.narrow: dict[SampleKey, asyncio.Task[SampleTable | None]] = {}
        self.narrow_fault = ""
        self.was_asked = False
        self.retry_s = 0.0
        self.narrow_retry_s = 0.0
        self.fault = ""

    def may_be_narrow(self, now_s: float) -> bool:
        """Return whether a narrow query is allowed.

        A full query must have been tried, and the series name must be unambiguous. Queuing for a
        slot pays off only while the full query is failing.
        """
        is_clear = self.table is None or self.table.is_clear
        is_open = self.was_asked and (bool(self.fault) or not self.turns.locked())
        return is_open and is_clear and now_s >= self.narrow_retry_s
