"""Prometheus metrics of the executor."""

from math import nan
from typing import Final

from prometheus_client import CollectorRegistry, Counter, Gauge

PREFIX: Final = "hpa_executor"
TARGET: Final = "hpa_target_name"


class ExecutorMetrics:
    def __init__(self, registry: CollectorRegistry, workload: str) -> None:
        desired = Gauge(
            f"{PREFIX}_desired",
            "Desired number of members; NaN if unknown.",
            (TARGET,),
            registry=registry,
        )
        observed = Gauge(
            f"{PREFIX}_observed",
            "Observed number of members; NaN if unknown.",
            (TARGET,),
            registry=registry,
        )
        kills = Counter(
            f"{PREFIX}_forced_kills", "Members that were killed.", (TARGET,), registry=registry
        )
        unknown_outcomes = Counter(
            f"{PREFIX}_unknown_outcome",
            "Actions with an unknown outcome.",
            (TARGET,),
            registry=registry,
        )
        rejections = Counter(
            f"{PREFIX}_refused",
            "Desired states rejected for an outdated generation.",
            (TARGET,),
            registry=registry,
        )
        self._desired, self._observed = desired.labels(workload), observed.labels(workload)
        self.kills, self.unknown_outcomes = (
            kills.labels(workload),
            unknown_outcomes.labels(workload),
        )
        self.rejections = rejections.labels(workload)
        self.set_gauges(desired=None, observed=None)

    def set_gauges(self, *, desired: int | None, observed: int | None) -> None:
        """Set the gauges; None is exported as NaN."""
        self._desired.set(nan if desired is None else desired)
        self._observed.set(nan if observed is None else observed)
