"""Request and latency metrics of the extender."""

import re
from collections.abc import Mapping
from typing import Final

from prometheus_client import CollectorRegistry, Counter, Histogram

PREFIX: Final = "springtide_extender"
OTHER: Final = "other"

_REASON: Final = re.compile(r"[A-Z][A-Za-z]{2,63}")
_FAST_S: Final = (
    0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1.0,
)  # fmt: skip
_SLOW_S: Final = (0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30)


class ExtenderMetrics:
    def __init__(self, registry: CollectorRegistry) -> None:
        def histogram(name: str, text: str, buckets: tuple[float, ...]) -> Histogram:
            return Histogram(f"{PREFIX}_{name}", text, buckets=buckets, registry=registry)

        def counter(name: str, text: str, labels: tuple[str, ...] = ()) -> Counter:
            return Counter(f"{PREFIX}_{name}", text, labels, registry=registry)

        self.decision_s = histogram(
            "decision_seconds", "Time to choose a node, excluding I/O.", _FAST_S
        )
        self.filter_s = histogram(
            "filter_seconds", "Filter latency, including the pod patch.", _SLOW_S
        )
        self.bind_s = histogram(
            "bind_seconds", "Bind latency, including the wait for the node lock.", _SLOW_S
        )
        self.patch_failures = counter(
            "patch_failures", "Reservations rolled back because the pod patch failed."
        )
        self._filters = counter("filters", "Filter calls by result.", ("verdict",))
        self._rejections = counter("refusals", "Rejected nodes by reason.", ("reason",))
        self._binds = counter("binds", "Bind calls by outcome.", ("outcome",))
        self._reviews = counter("reviews", "Admission reviews by outcome.", ("outcome",))
        self._request_errors = counter("request_faults", "Malformed requests.", ("path",))

    def record_filter(self, verdict: str, reasons: Mapping[str, int]) -> None:
        """Count a filter call and the nodes that it rejected."""
        self._filters.labels(verdict).inc()
        for reason, count in reasons.items():
            # Free-form text would give the label unbounded cardinality.
            name = reason if _REASON.fullmatch(reason) else OTHER
            self._rejections.labels(name).inc(count)

    def record_bind(self, took_s: float, *, is_bound: bool) -> None:
        """Count one bind call."""
        self.bind_s.observe(took_s)
        self._binds.labels("bound" if is_bound else "failed").inc()

    def record_review(self, code: int) -> None:
        """Count an admission review; code 0 means allowed."""
        self._reviews.labels(f"refused_{code}" if code else "allowed").inc()

    def record_malformed(self, path: str) -> None:
        """Count a malformed request."""
        self._request_errors.labels(path).inc()
