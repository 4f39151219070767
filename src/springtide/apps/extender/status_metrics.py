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
        yield _gauge("leading", "Whether this replica is the leader.", scheduling.is_leading)
        yield _gauge("ready", "Whether the caches have synced.", scheduling.ready.is_set())
        yield _gauge("binds_waiting", "Binds in flight.", scheduling.binds)
        yield _gauge("commands_waiting", "Queued and in-flight API operations.", performer.waiting)
        yield _counter("commands_failed", "Failed API operations.", performer.failed)
        yield _counter(
            "commands_dropped",
            "API operations dropped because the queue was full.",
            performer.dropped,
        )
        yield from self._reservations()
        yield self._ages()
        yield self._skipped()
        build = GaugeMetricFamily(f"{_BUILD}_info", "Build information.", labels=["version"])
        build.add_metric([__version__], 1)
        yield build

    def _reservations(self) -> Iterator[Metric]:
        live, pods = self._scheduling.live, self._following.pods
        tracking = live.tracking
        lost = sum(
            each.uid not in pods and each.uid not in tracking.waiting for each in live.holders.all()
        )
        held = len(tracking.reservations)
        yield _gauge("reservations_held", "Device reservations of unbound pods.", held)
        yield _gauge(
            "reservations_leaked", "Device reservations of pods that no longer exist.", lost
        )
        yield _counter(
            "reservations_expired", "Reservations that expired before a bind.", tracking.expired
        )
        yield _gauge("nominations", "Preemptors waiting for devices.", len(live.nominations.by_uid))
        yield _counter("evictions", "Pods evicted to free devices.", live.preemption.evicted)

    def _ages(self) -> Metric:
        now_s = self._clock.monotonic_s()
        ages = GaugeMetricFamily(
            f"{PREFIX}_cache_age_seconds",
            "Time since the last watch event, by kind.",
            labels=["kind"],
        )
        for name, status in self._following.heard.items():
            if status.last_s is not None:
                ages.add_metric([name], now_s - status.last_s)
        return ages

    def _skipped(self) -> Metric:
        skipped = CounterMetricFamily(
            f"{PREFIX}_objects_skipped",
            "Object versions that could not be decoded.",
            labels=["kind"],
        )
        for name, status in self._following.heard.items():
            skipped.add_metric([name], status.skipped)
        return skipped


def _gauge(name: str, text: str, value: float) -> Metric:
    return GaugeMetricFamily(f"{PREFIX}_{name}", text, value=float(value))


def _counter(name: str, text: str, value: float) -> Metric:
    return CounterMetricFamily(f"{PREFIX}_{name}", text, value=float(value))
