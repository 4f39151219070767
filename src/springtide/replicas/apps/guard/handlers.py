"""HTTP handlers and metrics of the guard."""

from typing import Final

from prometheus_client import CollectorRegistry, Counter, Histogram

from springtide.base.clock import Clock
from springtide.edge.serving import BodyLimits, HttpRequest, HttpResponse, Route
from springtide.replicas.apps.guard import endpoints
from springtide.replicas.apps.guard.reviewer import ScaleReviewer
from springtide.replicas.wire.scale_review import read_scale_review
from springtide.runtime.health import ReadinessChecks, metrics_route, probe_routes
from springtide.wire import admission
from springtide.wire.errors import DocumentError, MalformedObjectError

METRIC_PREFIX: Final = "springtide_guard"
_LATENCY_BUCKETS_S: Final = (0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1, 3, 10)

REVIEW_BYTES_MAX: Final = 8 << 20
"""A stored object has at most 1.5 MiB, and a review contains two."""
REVIEW_S_MAX: Final = 10.0
BAD_REQUEST: Final = 400


class GuardMetrics:
    def __init__(self, registry: CollectorRegistry) -> None:
        self._review_s = Histogram(
            f"{METRIC_PREFIX}_review_seconds", "Latency of admission reviews.",
            buckets=_LATENCY_BUCKETS_S, registry=registry,
        )  # fmt: skip
        self._reviews = Counter(
            f"{METRIC_PREFIX}_reviews",
            "Admission reviews by outcome.",
            ("outcome",),
            registry=registry,
        )

    def record_review(self, outcome: str, elapsed_s: float) -> None:
        self._reviews.labels(outcome).inc()
        self._review_s.observe(elapsed_s)


class GuardHandlers:
    def __init__(
        self,
        reviewer: ScaleReviewer,
        *,
        metrics: GuardMetrics,
        registry: CollectorRegistry,
        clock: Clock,
    ) -> None:
        self._reviewer = reviewer
        self._metrics = metrics
        self._registry = registry
        self._clock = clock
        self.readiness = ReadinessChecks()

    def routes(self) -> tuple[Route, ...]:
        """Return the routes of the webhook listener."""
        limits = BodyLimits(size_max=REVIEW_BYTES_MAX, time_s_max=REVIEW_S_MAX)
        return (
            Route(
                endpoint=endpoints.VALIDATE,
                answer=self._review,
                limits=limits,
                refuse=_error_response,
            ),
            *probe_routes(self.readiness),
        )

    def metrics_routes(self) -> tuple[Route, ...]:
        """Return the routes of the metrics listener."""
        return (*probe_routes(self.readiness), metrics_route(self._registry))

    async def _review(self, request: HttpRequest) -> HttpResponse:
        started_s = self._clock.monotonic_s()
        try:
            review = read_scale_review(bytes(request.body))
        except (DocumentError, MalformedObjectError) as error:
            self._metrics.record_review("malformed", self._clock.monotonic_s() - started_s)
            return _error_response(f"Invalid AdmissionReview: {error}", BAD_REQUEST)
        result = await self._reviewer.review(review)
        self._metrics.record_review(result.outcome, self._clock.monotonic_s() - started_s)
        if result.message:
            return HttpResponse(body=admission.deny_response(review.review, result.message))
        return HttpResponse(body=admission.allow_response(review.review))


def _error_response(text: str, code: int) -> HttpResponse:
    """Return HTTP 200 with a denying AdmissionReview, as the API server expects."""
    return HttpResponse(body=admission.deny_response(None, text, code=code))
