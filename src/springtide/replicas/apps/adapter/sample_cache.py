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
        definitions: Iterable[MetricDefinition],
        *,
        clock: Clock,
        wall_clock: WallClock,
        metrics: AdapterMetrics,
        log: Log,
    ) -> None:
        self._prometheus = prometheus
        self._clock = clock
        self._wall_clock = wall_clock
        self._metrics = metrics
        self._log = log
        self._entries = {metric.name: _CacheEntry(metric) for metric in definitions}

    async def table(self, metric: MetricDefinition, key: SampleKey) -> SampleTable | None:
        """Return a table that covers `key`, or None if no query has succeeded yet."""
        entry = self._entries[metric.name]
        table, now_s = entry.table, self._clock.monotonic_s()
        age_s = None if table is None else now_s - table.seen_s
        if age_s is not None and age_s < metric.refresh_s:
            return table
        if entry.task is None and now_s >= entry.retry_s:
            entry.task = asyncio.create_task(self._refresh(entry))
        if age_s is not None and age_s < STALE_FACTOR * metric.refresh_s:
            return table
        if entry.allows_narrow_query(now_s):
            narrow = await self._query_narrow(entry, key)
            if narrow is not None:
                return narrow
        if entry.task is not None:
            await asyncio.shield(entry.task)
        return entry.table

    async def refresh_periodically(self) -> Never:
        """Refresh every metric at start and each minute, to detect ambiguous series names."""
        while True:
            for entry in self._entries.values():
                if entry.task is None:
                    entry.task = asyncio.create_task(self._refresh(entry))
                await asyncio.shield(entry.task)
            await asyncio.sleep(IDLE_REFRESH_S)

    async def close(self) -> None:
        """Cancel the queries in flight."""
        tasks: list[asyncio.Task[None] | asyncio.Task[SampleTable | None]] = []
        for entry in self._entries.values():
            tasks += entry.narrow_tasks.values()
            tasks += [] if entry.task is None else [entry.task]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    async def _refresh(self, entry: _CacheEntry) -> None:
        metric = entry.metric
        try:
            entry.table = await self._query(metric, None)
            self._metrics.record_selfcheck(metric.name, is_unambiguous=entry.table.is_unambiguous)
            self._log_outcome(entry, "")
        except PrometheusError as error:
            now_s = self._clock.monotonic_s()
            if isinstance(error, OVERLOAD_ERRORS):
                entry.retry_s = now_s + (OVERLOAD_BACKOFF_S if entry.error else RETRY_S)
            else:
                entry.retry_s = entry.narrow_retry_s = now_s + RETRY_S
            self._log_outcome(entry, str(error))
            self._metrics.record_query_failure(metric.name, error.outcome)
        finally:
            entry.task, entry.was_queried = None, True

    async def _query_narrow(self, entry: _CacheEntry, key: SampleKey) -> SampleTable | None:
        """Query one workload, or return None on failure. Concurrent callers share the query."""
        task = entry.narrow_tasks.get(key)
        if task is None:
            task = entry.narrow_tasks[key] = asyncio.create_task(self._run_narrow_query(entry, key))
            task.add_done_callback(lambda _: entry.narrow_tasks.pop(key, None))
        return await asyncio.shield(task)

    async def _run_narrow_query(self, entry: _CacheEntry, key: SampleKey) -> SampleTable | None:
        try:
            async with asyncio.timeout(QUEUE_TIMEOUT_S):
                await entry.slots.acquire()
        except TimeoutError:
            return None
        try:
            now_s = self._clock.monotonic_s()
            if entry.table is not None and now_s - entry.table.seen_s < entry.metric.refresh_s:
                return entry.table
            if now_s < entry.narrow_retry_s:
                return None
            table = await self._query(entry.metric, key)
            entry.narrow_error = ""
        except PrometheusError as error:
            entry.retry_s = entry.narrow_retry_s = self._clock.monotonic_s() + RETRY_S
            self._metrics.record_query_failure(entry.metric.name, error.outcome)
            if str(error) not in (entry.error, entry.narrow_error):
                self._log(
                    "query_failed", is_fault=True, metric=entry.metric.name, message=str(error)
                )
            entry.narrow_error = str(error)
            return None
        else:
            return table
        finally:
            entry.slots.release()

    async def _query(self, metric: MetricDefinition, key: SampleKey | None) -> SampleTable:
        fetched_s, unix_s = self._clock.monotonic_s(), self._wall_clock.unix_s()
        vector = await self._prometheus.query(metric_query(metric, key))
        if vector.warnings:
            self._log("query_warned", is_fault=True, metric=metric.name, said=vector.warnings[0])
        steps = build_table_from_vector(metric, vector, unix_s=unix_s, fetched_s=fetched_s)
        while True:
            try:
                next(steps)
            except StopIteration as done:
                table: SampleTable = done.value
                self._metrics.record_query(metric.name)
                return table
            await asyncio.sleep(0)

    def _log_outcome(self, entry: _CacheEntry, error: str) -> None:
        """Log each distinct error once, and the recovery from it."""
        if error and error != entry.error:
            self._log("query_failed", is_fault=True, metric=entry.metric.name, message=error)
        elif entry.error and not error:
            self._log("query_answered", metric=entry.metric.name)
        entry.error = error


class _CacheEntry:
    def __init__(self, metric: MetricDefinition) -> None:
        self.metric = metric
        self.table: SampleTable | None = None
        self.task: asyncio.Task[None] | None = None
        self.slots = asyncio.Semaphore(NARROW_MAX)
        self.narrow_tasks: dict[SampleKey, asyncio.Task[SampleTable | None]] = {}
        self.narrow_error = ""
        self.was_queried = False
        self.retry_s = 0.0
        self.narrow_retry_s = 0.0
        self.error = ""

    def allows_narrow_query(self, now_s: float) -> bool:
        """Return whether a narrow query is allowed.

        A full query must have been tried, and the series name must be unambiguous. Queuing for a
        slot pays off only while the full query is failing.
        """
        is_unambiguous = self.table is None or self.table.is_unambiguous
        is_worthwhile = self.was_queried and (bool(self.error) or not self.slots.locked())
        return is_worthwhile and is_unambiguous and now_s >= self.narrow_retry_s
