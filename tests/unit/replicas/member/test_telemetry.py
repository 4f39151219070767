"""Member metrics through OpenTelemetry."""

import subprocess
import sys
from typing import Any, Final

import pytest
from msgspec.structs import replace
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import InMemoryMetricReader

from springtide.replicas.member.exporter import BUILT_IN
from springtide.replicas.member.metrics import MEMBER_METRICS
from springtide.replicas.member.telemetry import Telemetry
from springtide.replicas.model.policy import MetricPolicy
from tests.support.harness.member_metrics import SETTINGS, ScrapedMember

SCRIPT_WITHOUT_OTEL: Final = """
import sys
sys.modules["opentelemetry"] = sys.modules["opentelemetry.metrics"] = None
from springtide.replicas.member.telemetry import TelemetryUnavailableError, Telemetry
from tests.support.harness.member_metrics import ScrapedMember
try:
    Telemetry(ScrapedMember().exporter, None)
except TelemetryUnavailableError as fault:
    print(fault)
"""


def collected(reader: InMemoryMetricReader) -> dict[str, Any]:
    """Return the metrics that were collected, by name."""
    data = reader.get_metrics_data()
    assert data is not None
    return {
        metric.name: metric
        for resource in data.resource_metrics
        for scope in resource.scope_metrics
        for metric in scope.metrics
    }


def test_opentelemetry_has_the_same_names_labels_and_values_as_prometheus() -> None:
    scraped, reader = ScrapedMember(), InMemoryMetricReader()
    scraped.observers.add("rooms", lambda: 12, labels={"map": "moon"})
    meter = MeterProvider([reader], shutdown_on_exit=False).get_meter("hpa")
    Telemetry(scraped.exporter, meter).instrument()
    scraped.clock.elapsed_s = 10
    scraped.tasks.set_count(4)

    metrics = collected(reader)

    assert set(metrics) <= {*BUILT_IN, "rooms", *(metric.name for metric in MEMBER_METRICS)}
    shared = scraped.exporter.labels()
    for series in scraped.exporter.collect():
        points = metrics[series.name].data.data_points if series.samples else []
        assert [(dict(point.attributes), point.value) for point in points] == series.samples
        assert all(labels.items() >= shared.items() for labels, _ in series.samples)


def test_names_are_final_and_counters_are_counters() -> None:
    scraped, reader = ScrapedMember(), InMemoryMetricReader()
    meter = MeterProvider([reader], shutdown_on_exit=False).get_meter("hpa")
    Telemetry(scraped.exporter, meter).instrument()

    metrics = collected(reader)

    assert not any(metric.unit for metric in metrics.values())
    assert metrics["hpa_policy_unknown_total"].data.is_monotonic
    assert not hasattr(metrics["hpa_leader"].data, "is_monotonic")


def test_a_reload_adds_instruments_and_makes_none_twice() -> None:
    scraped, reader = ScrapedMember(), InMemoryMetricReader()
    meter = MeterProvider([reader], shutdown_on_exit=False).get_meter("hpa")
    telemetry = Telemetry(scraped.exporter, meter)
    telemetry.instrument()
    scraped.observers.add("players", lambda: 3)

    scraped.exporter.reload(replace(SETTINGS, custom=(MetricPolicy(name="players"),)))
    telemetry.instrument()

    assert [point.value for point in collected(reader)["players"].data.data_points] == [3]


@pytest.mark.exhaustive
def test_missing_otel_extra_error_names_what_to_install() -> None:
    process = subprocess.run(
        [sys.executable, "-c", SCRIPT_WITHOUT_OTEL], check=True, capture_output=True, text=True
    )

    assert "install springtide[otel]" in process.stdout
