"""Metrics computed at scrape time: leadership, backlogs, reservations and cache age."""

from collections.abc import Iterator
from typing import Final

from prometheus_client import Metric
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily
from prometheus_client.registry import Collector

from springtide import __version__
from springtide.apps.extender.api_writer import ApiWriter
from springtide.apps.extender.driver import SchedulerDriver
from springtide.apps.extender.informers import ExtenderInformers
from springtide.apps.extender.metrics import PREFIX
from springtide.base.clock import Clock

_BUILD: Final = "springtide_build"


class ExtenderStatusCollector(Collector):
    def __init__(
        self,
        scheduling: SchedulerDriver,
        performer: ApiWriter,
        following: ExtenderInformers,
        clock: Clock,
    ) -> None:
        self._scheduling = scheduling
        self._performer = performer
        self._following = following
        self._clock = clock

    def collect(self) -> Iterator[Metric]:
        scheduling, performer = self._scheduling, self._performer
        yield _gauge("leading", "Whether this replica decides.", scheduling.is_leading)
        yield _gauge("ready", "Whether the cluster is known.", scheduling.ready.is_set())
        yield _gauge("binds_waiting", "Binds that are under way.", scheduling.binds)
        yield _gauge("commands_waiting", "Changes of the cluster to be made.", performer.waiting)
        yield _counter(
            "commands_failed", "Changes that the API server did not make.", performer.failed
        )
        yield _counter("commands_dropped", "Changes given up for want of room.", performer.dropped)
        yield from self._reservations()
        yield self._ages()
        yield self._skipped()
        build = GaugeMetricFamily(f"{_BUILD}_info", "The version.", labels=["version"])
        build.add_metric([__version__], 1)
        yield build

    def _reservations(self) -> Iterator[Metric]:
        live, pods = self._scheduling.live, self._following.pods
        tracking = live.tracking
        lost = sum(
            each.uid not in pods and each.uid not in tracking.waiting for each in live.holders.all()
        )
        held = len(tracking.reservations)
        yield _gauge("reservations_held", "Devices held for pods that are not bound.", held)
        yield _gauge("reservations_leaked", "Devices held for pods that are not there.", lost)
        yield _counter("reservations_expired", "Given up, as nobody bound them.", tracking.expired)
        yield _gauge("nominations", "Preemptors waiting for devices.", len(live.nominations.by_uid))
        yield _counter("evictions", "Pods evicted to free devices.", live.preemption.evicted)

    def _ages(self) -> Metric:
        now_s = self._clock.monotonic_s()
        ages = GaugeMetricFamily(
            f"{PREFIX}_cache_age_seconds",
            "How long ago the API server was last heard of objects of a kind.",
            labels=["kind"],
        )
        for name, status in self._following.heard.items():
            if status.last_s is not None:
                ages.add_metric([name], now_s - status.last_s)
        return ages

    def _skipped(self) -> Metric:
        skipped = CounterMetricFamily(
            f"{PREFIX}_objects_skipped",
            "Versions of objects that could not be read.",
            labels=["kind"],
        )
        for name, status in self._following.heard.items():
            skipped.add_metric([name], status.skipped)
        return skipped


def _gauge(name: str, text: str, value: float) -> Metric:
    return GaugeMetricFamily(f"{PREFIX}_{name}", text, value=float(value))


def _counter(name: str, text: str, value: float) -> Metric:
    return CounterMetricFamily(f"{PREFIX}_{name}", text, value=float(value))
