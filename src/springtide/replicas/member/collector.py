"""Exposes a member's metrics through prometheus_client.

Build a new registry after a reload. Counters live in the snapshot and the observers, so none is
reset.
"""

from collections.abc import Callable, Iterator
from typing import Final

from prometheus_client import CollectorRegistry, Metric, generate_latest
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily
from prometheus_client.registry import Collector

from springtide.base.clock import WallClock
from springtide.replicas.member.context import Identity
from springtide.replicas.member.exporter import (
    BuiltInLoad,
    CollectedMetric,
    MemberExporter,
    MetricNaming,
)
from springtide.replicas.member.observers import Observers
from springtide.replicas.member.snapshot import Snapshot
from springtide.replicas.model.policy import MetricKind
from springtide.replicas.model.settings import ReplicaSettings

_TOTAL: Final = "_total"


def build_registry(
    settings: ReplicaSettings,
    identity: Identity,
    *,
    snapshot: Callable[[], Snapshot],
    observers: Observers | None,
    calendar: WallClock,
    load: BuiltInLoad | None = None,
    suffix: str = "",
) -> CollectorRegistry:
    """Return a registry with only this member's metrics."""
    naming = MetricNaming(suffix=suffix, service=identity.service, discovery_labels=identity.labels)
    exporter = MemberExporter(
        snapshot, settings, observers=observers, load=load, calendar=calendar, naming=naming
    )
    return registry_of(exporter)


def registry_of(exported: MemberExporter) -> CollectorRegistry:
    registry = CollectorRegistry()
    registry.register(ReplicaCollector(exported))
    return registry


def render_metrics(made: CollectorRegistry) -> bytes:
    """Render the registry in the Prometheus text format."""
    return generate_latest(made)


class ReplicaCollector(Collector):
    def __init__(self, exported: MemberExporter) -> None:
        self._exporter = exported

    def collect(self) -> Iterator[Metric]:
        """Yield the metrics that have samples."""
        for metric in self._exporter.collect():
            if metric.samples:
                yield _family(metric)


def _family(series: CollectedMetric) -> Metric:
    family: Metric
    if series.kind is MetricKind.COUNTER:
        family = CounterMetricFamily(series.name.removesuffix(_TOTAL), series.text)
    else:
        family = GaugeMetricFamily(series.name, series.text)
    for labels, value in series.samples:
        family.add_sample(series.name, labels, value)
    return family
