"""Reads the desired state from the metrics that members export.

If any of the three queries fails, the whole desired state is unknown.
"""

import asyncio
from collections.abc import Generator
from typing import Final

import msgspec

from springtide.base.clock import Clock, WallClock
from springtide.replicas.apps.adapter.queries import build_table_from_vector, series_query
from springtide.replicas.engine.desired_state import WorkloadSamples, desired_from_samples
from springtide.replicas.engine.executor import DesiredState
from springtide.replicas.engine.metrics import MetricDefinition, SampleTable
from springtide.replicas.model.policy import LabelMatcher
from springtide.replicas.prometheus import PrometheusClient, PrometheusError

_METRICS: Final = ("expected", "index", "generation")


class SeriesSelection(msgspec.Struct, frozen=True, kw_only=True):
    """Candidate series names of each metric, and the matchers that select the workload."""

    expected: tuple[str, ...]
    index: tuple[str, ...]
    generation: tuple[str, ...]
    matchers: tuple[LabelMatcher, ...]
    member_label: str = "instance"
    age_s_max: float = 60.0


class PrometheusSource:
    def __init__(
        self,
        prometheus: PrometheusClient,
        selection: SeriesSelection,
        *,
        clock: Clock,
        wall_clock: WallClock,
    ) -> None:
        self._prometheus = prometheus
        self._selection = selection
        self._clock = clock
        self._wall_clock = wall_clock

    async def wish(self) -> DesiredState:
        selection = self._selection
        try:
            expected, index, generation = await asyncio.gather(
                *(self._table(getattr(selection, name)) for name in _METRICS)
            )
        except PrometheusError as error:
            return DesiredState(why=str(error).rstrip("."))
        samples = WorkloadSamples(
            expected=expected,
            index=index,
            generation=generation,
            age_s_max=selection.age_s_max,
            member_label=selection.member_label,
        )
        return desired_from_samples(samples)

    async def _table(self, series: tuple[str, ...]) -> SampleTable:
        fetched_s, unix_s = self._clock.monotonic_s(), self._wall_clock.unix_s()
        vector = await self._prometheus.query(series_query(series, self._selection.matchers))
        metric = MetricDefinition(name=series[0], series=series)
        return _run_to_completion(
            build_table_from_vector(metric, vector, unix_s=unix_s, fetched_s=fetched_s)
        )


def _run_to_completion(steps: Generator[None, None, SampleTable]) -> SampleTable:
    while True:
        try:
            next(steps)
        except StopIteration as done:
            table: SampleTable = done.value
            return table
