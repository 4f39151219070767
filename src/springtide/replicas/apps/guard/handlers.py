"""What is behind each path: bytes to questions, verdicts to bytes."""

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
"""An object has at most 1.5 MiB where it is stored, and a review holds it twice."""
REVIEW_S_MAX: Final = 10.0
BAD_REQUEST: Final = 400


class GuardMetrics:
    """Counted and timed while the process runs."""

    def __init__(self, registry: CollectorRegistry) -> None:
        self._review_s = Histogram(
            f"{METRIC_PREFIX}_review_seconds", "How long a review takes.",
            buckets=_LATENCY_BUCKETS_S, registry=registry,
        )  # fmt: skip
        self._reviews = Counter(
            f"{METRIC_PREFIX}_reviews",
            "Reviews, by what they came to.",
            ("outcome",),
            registry=registry,
        )

    def reviewed(self, outcome: str, took_s: float) -> None:
        """Count one review."""
        self._reviews.labels(outcome).inc()
        self._review_s.observe(took_s)


class GuardHandlers:
    """Answers the calls of one process."""

    def __init__(
        self,
        reviewing: ScaleReviewer,
        *,
        figures: GuardMetrics,
        registry: CollectorRegistry,
        clock: Clock,
    ) -> None:
        self._reviewing = reviewing
        self._figures = figures
        self._registry = registry
        self._clock = clock
        self.readiness = ReadinessChecks()

    def calls(self) -> tuple[Route, ...]:
        """Return the routes of API servers, beside the probes."""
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

    def pages(self) -> tuple[Route, ...]:
        """Return the routes of probes and metrics."""
        return (*probe_routes(self.readiness), metrics_route(self._registry))

    async def _review(self, asked: HttpRequest) -> HttpResponse:
        begun_s = self._clock.monotonic_s()
        try:
            question = read_scale_review(bytes(asked.body))
        except (DocumentError, MalformedObjectError) as fault:
            self._figures.reviewed("malformed", self._clock.monotonic_s() - begun_s)
            return _error_response(f"This review cannot be understood: {fault}", BAD_REQUEST)
        found = await self._reviewing.review(question)
        self._figures.reviewed(found.outcome, self._clock.monotonic_s() - begun_s)
        if found.message:
            return HttpResponse(body=admission.deny_response(question.review, found.message))
        return HttpResponse(body=admission.allow_response(question.review))


def _error_response(text: str, code: int) -> HttpResponse:
    """Return a refusal as an API server takes it: in the body of an answer that is well."""
    return HttpResponse(body=admission.deny_response(None, text, code=code))
