"""Request, cache and session metrics of the simulation service."""

from collections.abc import Callable, Iterable, Mapping
from typing import Final

from prometheus_client import CollectorRegistry, Counter, Histogram
from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric
from prometheus_client.registry import Collector

from springtide.apps.simulation.sessions import RequestStats
from springtide.engine.simulation.session_store import SessionStore

PREFIX: Final = "springtide_simulation"
CLASSES: Final = (
    ("node unregistered", "unregistered"),
    ("device registration malformed", "malformed"),
    ("device profile", "profile"),
    ("device allocation", "allocation"),
)
UNFIT: Final = "unfit"
_LATENCY_BUCKETS_S: Final = (
    0.0005,
    0.001,
    0.0025,
    0.005,
    0.01,
    0.025,
    0.05,
    0.1,
    0.25,
    0.5,
    1,
    2.5,
    5,
    10,
)


def reason_class(text: str) -> str:
    """Classify a rejection reason by its prefix."""
    return next((name for start, name in CLASSES if text.startswith(start)), UNFIT)


class SimulationMetrics:
    def __init__(self, registry: CollectorRegistry) -> None:
        def counter(name: str, text: str, labels: tuple[str, ...] = ()) -> Counter:
            return Counter(f"{PREFIX}_{name}", text, labels, registry=registry)

        self._requests = counter(
            "requests", "Requests by endpoint and outcome.", ("endpoint", "outcome")
        )
        self._duration_s = Histogram(
            f"{PREFIX}_request_seconds",
            "Request latency, including queueing.",
            ("endpoint",),
            buckets=_LATENCY_BUCKETS_S,
            registry=registry,
        )
        self._pods = counter("pods_evaluated", "Pods evaluated.")
        self._nodes = counter("nodes_evaluated", "Pod and node pairs evaluated.")
        self._replays = counter("replays", "Nodes whose pods were placed again.")
        self._cache_lookups = counter(
            "memo_lookups", "Node cache lookups of stateless calls, by result.", ("result",)
        )
        self._reasons = counter("refusals", "Rejected nodes by reason class.", ("class",))

    def record_rejection(self, endpoint: str, outcome: str) -> None:
        """Count a request that was rejected before processing."""
        self._requests.labels(endpoint, outcome).inc()

    def record_request(
        self,
        endpoint: str,
        outcome: str,
        *,
        duration_s: float,
        stats: RequestStats,
        is_stateless: bool,
    ) -> None:
        """Count a processed request."""
        self._requests.labels(endpoint, outcome).inc()
        self._duration_s.labels(endpoint).observe(duration_s)
        self._pods.inc(stats.pods)
        self._nodes.inc(stats.nodes * stats.pods)
        self._replays.inc(stats.replays)
        if is_stateless:
            self._cache_lookups.labels("miss").inc(stats.anew)
            self._cache_lookups.labels("hit").inc(stats.nodes - stats.anew)
        for text, count in stats.reasons.items():
            self._reasons.labels(reason_class(text)).inc(count)


class SimulationStatusCollector(Collector):
    """Collects session, profile and queue metrics at scrape time."""

    def __init__(
        self,
        sessions: SessionStore,
        *,
        in_flight: Callable[[], Mapping[str, int]],
        profiles: Callable[[], int],
    ) -> None:
        self._sessions = sessions
        self._in_flight = in_flight
        self._profiles = profiles

    def collect(self) -> Iterable[Metric]:
        counts = self._sessions.counts
        yield GaugeMetricFamily(f"{PREFIX}_sessions_open", "Open sessions.", len(self._sessions))
        for name, text, value in (
            ("opened", "Sessions opened.", counts.opened),
            ("expired", "Sessions whose lease expired.", counts.expired),
            ("closed", "Sessions closed by their clients.", counts.closed),
            ("refused", "Requests rejected by a session or node limit.", counts.rejected),
        ):
            yield CounterMetricFamily(f"{PREFIX}_sessions_{name}", text, value)
        in_flight = GaugeMetricFamily(
            f"{PREFIX}_calls_under_way",
            "Queued and running requests, by work queue.",
            labels=("lane",),
        )
        for queue, count in self._in_flight().items():
            in_flight.add_metric([queue], count)
        yield in_flight
        yield GaugeMetricFamily(f"{PREFIX}_profiles", "Device profiles in use.", self._profiles())
