"""Metrics of the DeviceProfile controller, computed at scrape time."""

from collections.abc import Iterator
from typing import Final

from prometheus_client import Metric
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily
from prometheus_client.registry import Collector

from springtide.apps.profiles.controller import ProfileController

PREFIX: Final = "springtide_profiles"


class ProfileCollector(Collector):
    def __init__(self, controller: ProfileController) -> None:
        self._controller = controller

    def collect(self) -> Iterator[Metric]:
        verifier = self._controller.verifier
        nodes = GaugeMetricFamily(
            f"{PREFIX}_nodes",
            "Nodes by device profile and verification state.",
            labels=["profile", "standing"],
        )
        for (profile, status), count in sorted(verifier.node_counts().items()):
            nodes.add_metric([profile, status], count)
        yield nodes
        outcomes = CounterMetricFamily(
            f"{PREFIX}_outcomes",
            "Node verifications by outcome.",
            labels=["outcome"],
        )
        for outcome, count in verifier.result_counts.items():
            outcomes.add_metric([outcome], count)
        yield outcomes
        differences = CounterMetricFamily(
            f"{PREFIX}_differences", "Mismatched nodes by differing field.", labels=["field"]
        )
        for field, count in verifier.mismatches_by_field.items():
            differences.add_metric([field], count)
        yield differences
        yield CounterMetricFamily(
            f"{PREFIX}_commands_failed",
            "Failed API operations.",
            value=float(self._controller.writer.failed),
        )
