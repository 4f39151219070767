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
from springtide.state.devices.waits import WAIT_HELP, DevicePodWaits

_BUILD: Final = "springtide_build"


class ExtenderStatusCollector(Collector):
    def __init__(
        self,
        driver: SchedulerDriver,
        writer: ApiWriter,
        informers: ExtenderInformers,
        clock: Clock,
    ) -> None:
        self._driver = driver
        self._writer = writer
        self._informers = informers
        self._clock = clock
        self._waits = DevicePodWaits()

    def collect(self) -> Iterator[Metric]:
        driver, writer = self._driver, self._writer
        yield _gauge("leading", "Whether this replica is the leader.", driver.is_leading)
        yield _gauge("ready", "Whether the caches have synced.", driver.ready.is_set())
        yield _gauge("binds_waiting", "Binds in flight.", driver.binds)
        yield _gauge("commands_waiting", "Queued and in-flight API operations.", writer.pending)
        yield _counter("commands_failed", "Failed API operations.", writer.failed)
        yield _counter(
            "commands_dropped",
            "API operations dropped because the queue was full.",
            writer.dropped,
        )
        yield from self._reservations()
        yield self._pod_waits()
        yield self._ages()
        yield self._skipped()
        build = GaugeMetricFamily(f"{_BUILD}_info", "Build information.", labels=["version"])
        build.add_metric([__version__], 1)
        yield build

    def _reservations(self) -> Iterator[Metric]:
        scheduler, pods = self._driver.scheduler, self._informers.pods
        tracking = scheduler.pods
        leaked = sum(
            holder.uid not in pods and holder.uid not in tracking.pending
            for holder in scheduler.allocations.all()
            if holder.namespace
        )
        held = len(tracking.reservations)
        yield _gauge("reservations_held", "Device reservations of unbound pods.", held)
        yield _gauge(
            "reservations_leaked", "Device reservations of pods that no longer exist.", leaked
        )
        yield _counter(
            "reservations_expired", "Reservations that expired before a bind.", tracking.expired
        )
        yield _gauge(
            "nominations", "Preemptors waiting for devices.", len(scheduler.nominations.by_uid)
        )
        yield _counter("evictions", "Pods evicted to free devices.", scheduler.preemption.evicted)

    def _pod_waits(self) -> Metric:
        scheduler = self._driver.scheduler
        longest_s = self._waits.observe(
            self._informers.pods.values(),
            scheduler.families.values(),
            {scheduler.settings.scheduler_name},
            self._clock.monotonic_s(),
        )
        waits = GaugeMetricFamily(
            f"{PREFIX}_device_pod_wait_seconds", WAIT_HELP, labels=["namespace"]
        )
        for namespace, wait_s in longest_s.items():
            waits.add_metric([namespace], wait_s)
        return waits

    def _ages(self) -> Metric:
        now_s = self._clock.monotonic_s()
        ages = GaugeMetricFamily(
            f"{PREFIX}_cache_age_seconds",
            "Time since the last watch event, by kind.",
            labels=["kind"],
        )
        for name, last_event_s in self._informers.last_event_s.items():
            ages.add_metric([name], now_s - last_event_s)
        return ages

    def _skipped(self) -> Metric:
        skipped = CounterMetricFamily(
            f"{PREFIX}_objects_skipped",
            "Object versions that could not be decoded.",
            labels=["kind"],
        )
        for name, status in self._informers.statuses.items():
            skipped.add_metric([name], status.skipped)
        return skipped


def _gauge(name: str, text: str, value: float) -> Metric:
    return GaugeMetricFamily(f"{PREFIX}_{name}", text, value=float(value))


def _counter(name: str, text: str, value: float) -> Metric:
    return CounterMetricFamily(f"{PREFIX}_{name}", text, value=float(value))
