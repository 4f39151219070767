"""The guard server.

Readiness does not depend on Prometheus: an unknown floor blocks only scale-downs.
"""

import asyncio
from typing import Any, Final

from prometheus_client import CollectorRegistry, Counter, Histogram

from springtide.base.clock import Clock
from springtide.edge.json_log import Log
from springtide.edge.kube.transport import ApiTransport
from springtide.edge.serving import (
    OVERLOAD_RESPONSES,
    RENEWAL_S,
    BodyLimits,
    HttpRequest,
    HttpResponse,
    Route,
)
from springtide.replicas.apps.adapter import AdapterClocks
from springtide.replicas.apps.adapter.metrics import AdapterMetrics
from springtide.replicas.apps.adapter.provider import MetricProvider
from springtide.replicas.apps.adapter.sample_cache import SampleCache
from springtide.replicas.apps.adapter.workload_cache import WorkloadCache
from springtide.replicas.apps.guard.reviewer import FloorReader, ScaleReviewer
from springtide.replicas.apps.guard.settings import GuardSettings
from springtide.replicas.prometheus import PrometheusClient
from springtide.replicas.wire.scale_review import read_scale_review
from springtide.runtime.health import ReadinessChecks, metrics_route, probe_routes
from springtide.runtime.service import Listeners, Service, serve
from springtide.wire import admission
from springtide.wire.errors import DocumentError, MalformedObjectError
from springtide.wire.openapi import Content, Endpoint

REVIEWS_MAX: Final = 8
"""Body memory budget, in reviews of the maximum size."""
METRIC_PREFIX: Final = "springtide_guard"
_LATENCY_BUCKETS_S: Final = (0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1, 3, 10)

REVIEW_BYTES_MAX: Final = 8 << 20
"""A stored object has at most 1.5 MiB, and a review contains two."""
REVIEW_S_MAX: Final = 10.0
BAD_REQUEST: Final = 400
VALIDATE: Final = Endpoint(
    method="POST",
    path="/validate",
    summary="Review a replica change",
    description="An AdmissionReview of admission.k8s.io, v1 or v1beta1.",
    body=Content(body_type=dict[str, Any]),
    responses={200: Content(body_type=dict[str, Any]), **OVERLOAD_RESPONSES},
)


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
                endpoint=VALIDATE,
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


class GuardServer:
    def __init__(
        self,
        api: ApiTransport,
        prometheus: PrometheusClient,
        *,
        settings: GuardSettings,
        clocks: AdapterClocks,
        log: Log,
        renewal_s: float = RENEWAL_S,
    ) -> None:
        self._settings = settings
        self._log = log
        self._certificate_reload_s = renewal_s
        self.registry = CollectorRegistry()
        clock = clocks.clock
        self._samples = SampleCache(
            prometheus,
            [settings.index.metric],
            clock=clock,
            wall_clock=clocks.wall_clock,
            metrics=AdapterMetrics(self.registry),
            log=log,
        )
        provider = MetricProvider(
            self._samples, WorkloadCache(api, clock=clock, log=log), clock=clock
        )
        self.handlers = GuardHandlers(
            ScaleReviewer(api, FloorReader(provider, settings), settings, log=log),
            metrics=GuardMetrics(self.registry),
            registry=self.registry,
            clock=clock,
        )

    async def run(self, endpoints: Listeners, stop: asyncio.Event) -> None:
        """Serve until `stop` is set."""
        service = Service(
            routes=self.handlers.routes(),
            metrics_routes=self.handlers.metrics_routes(),
            bodies_bytes_max=REVIEWS_MAX * REVIEW_BYTES_MAX,
            readiness=self.handlers.readiness,
            certificate_reload_s=self._certificate_reload_s,
            shutdown_delay_s=self._settings.deadlines.leave_s,
            drain_s=self._settings.deadlines.drain_s,
            on_drained=self._samples.close,
        )
        await serve(service, endpoints, stop, log=self._log)
