"""Wraps handlers with timeouts, error formatting, metrics and request logs.

Logs contain the client, pod name, node count, outcome and latency, never object contents. Filter
errors use the extender format; all others are problem details.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.apps.simulation import endpoints
from springtide.apps.simulation.access import retry_after
from springtide.apps.simulation.metrics import SimulationMetrics
from springtide.apps.simulation.sessions import (
    AUTH_UNAVAILABLE,
    BODY_TOO_LARGE,
    BODY_TOO_SLOW,
    DEADLINE,
    DENIED,
    ENCODED,
    INTERNAL,
    INVALID,
    OVERLOADED,
    UNAUTHENTICATED,
    ProblemType,
    RequestStats,
    ServiceResponse,
    filter_failure,
    problem_response,
)
from springtide.apps.simulation.settings import SimulationServerLimits
from springtide.apps.simulation.work_queues import RETRY_S, QueueFullError
from springtide.base.clock import Clock
from springtide.base.durations import SECOND_NS, MalformedDurationError, parse_duration_ns
from springtide.base.errors import SpringtideError
from springtide.edge.json_log import Log
from springtide.edge.serving import BodyLimits, HttpRequest, HttpResponse, Route
from springtide.edge.serving.probes import HealthCheck
from springtide.wire.openapi import Endpoint
from springtide.wire.simulation import ErrorClass

PROBLEM_TYPES: Final = {
    kind.status: kind
    for kind in (
        INVALID, UNAUTHENTICATED, DENIED, BODY_TOO_SLOW, BODY_TOO_LARGE, ENCODED, OVERLOADED, INTERNAL, AUTH_UNAVAILABLE,
        DEADLINE,
    )
}  # fmt: skip
"""Problem types by HTTP status."""
ERROR_CLASSES: Final = {
    400: ErrorClass.MALFORMED,
    401: ErrorClass.DENIED,
    403: ErrorClass.DENIED,
    408: ErrorClass.DEADLINE_EXCEEDED,
    413: ErrorClass.TOO_LARGE,
    415: ErrorClass.INVALID,
    429: ErrorClass.OVERLOADED,
    503: ErrorClass.OVERLOADED,
    504: ErrorClass.DEADLINE_EXCEEDED,
}
"""Filter error classes by HTTP status."""
AUTH_STATUSES: Final = (401, 403, 503)
"""Access errors keep their status, so that no scheduler treats them as a result."""

RecordOutcome = Callable[[str], None]

ServiceHandler = Callable[[HttpRequest], Awaitable[ServiceResponse]]
ErrorFormatter = Callable[[str, int, RecordOutcome], HttpResponse]
"""Builds an error response from a message and a status, and records the outcome."""

NO_STATS: Final = RequestStats()
SMALL_BODY_BYTES: Final = 1 << 16
"""Body limit for requests without objects, such as fork and commit."""


def as_problem(message: str, status: int, record: RecordOutcome) -> HttpResponse:
    """Return an error as problem details."""
    kind: ProblemType = PROBLEM_TYPES.get(status, INTERNAL)
    record(kind.name)
    return to_http_response(problem_response(kind, message))


def as_filter_result(message: str, status: int, record: RecordOutcome) -> HttpResponse:
    """Return an error inside a filter result."""
    kind = ERROR_CLASSES.get(status)
    if kind is None:
        return as_problem(message, status, record)
    record(kind)
    code = status if status in AUTH_STATUSES else 200
    return HttpResponse(body=b"".join(filter_failure(kind, message).pieces), status=code)


def to_http_response(response: ServiceResponse) -> HttpResponse:
    return HttpResponse(
        body=response.body, status=response.status, content_type=response.content_type
    )


class InvalidHeaderError(SpringtideError):
    """A request header is invalid."""


class SimulationReadiness(msgspec.Struct, frozen=True, kw_only=True):
    """Requests wait until the caches have `synced`; probes run `checks`."""

    synced: asyncio.Event
    checks: Callable[[], tuple[HealthCheck, ...]]


class RequestMiddleware:
    """Builds routes from handlers."""

    def __init__(
        self,
        limits: SimulationServerLimits,
        clock: Clock,
        *,
        readiness: SimulationReadiness,
        metrics: SimulationMetrics,
        log: Log,
    ) -> None:
        self._limits = limits
        self._clock = clock
        self._readiness = readiness
        self._metrics = metrics
        self._log = log

    def route(
        self,
        endpoint: Endpoint,
        handler: ServiceHandler,
        format_error: ErrorFormatter = as_problem,
        *,
        is_small: bool = False,
    ) -> Route:
        """Return a route with a timeout, body limits, metrics and logging."""

        async def handle(request: HttpRequest) -> HttpResponse:
            return await self._handle(endpoint, request, handler, format_error)

        def reject(message: str, status: int) -> HttpResponse:
            return format_error(
                message, status, lambda outcome: self._record_rejection(endpoint, outcome, message)
            )

        size = SMALL_BODY_BYTES if is_small else self._limits.body_bytes
        limits = BodyLimits(size_max=size, time_s_max=self._limits.body_s)
        return Route(
            endpoint=endpoint,
            answer=handle,
            limits=None if endpoint.body is None else limits,
            refuse=reject,
            crowded=lambda message, _: _with_retry_after(reject(message, 429)),
        )

    async def _handle(
        self,
        endpoint: Endpoint,
        request: HttpRequest,
        handler: ServiceHandler,
        format_error: ErrorFormatter,
    ) -> HttpResponse:
        started_s = self._clock.monotonic_s()

        def record(outcome: str, stats: RequestStats = NO_STATS) -> None:
            duration_s = self._clock.monotonic_s() - started_s
            self._log_request(endpoint, request, outcome, stats, duration_s)

        try:
            timeout_s = self._timeout_s(request)
        except InvalidHeaderError as error:
            return format_error(str(error), 400, record)
        try:
            async with asyncio.timeout(timeout_s):
                await self._readiness.synced.wait()
                response = await handler(request)
        except QueueFullError as error:
            return _with_retry_after(format_error(str(error), 429, record))
        except TimeoutError:
            message = (
                f"the request timed out after {timeout_s:g} s; send a smaller request, or raise "
                "the timeout."
            )
            return format_error(message, 504, record)
        record(response.outcome, response.tally)
        return to_http_response(response)

    def _timeout_s(self, request: HttpRequest) -> float:
        """Return the server's timeout, or the client's if that is shorter."""
        text = request.header(endpoints.TIMEOUT)
        if not text:
            return self._limits.request_s
        try:
            requested_s = float(text) if text.isdecimal() else parse_duration_ns(text) / SECOND_NS
        except MalformedDurationError as error:
            raise InvalidHeaderError(
                f"X-Request-Timeout: {error}; use a value such as 500ms or 3s."
            ) from error
        if requested_s <= 0:
            raise InvalidHeaderError(
                f"X-Request-Timeout must be positive, for example 500ms; got {text}."
            )
        return min(requested_s, self._limits.request_s)

    def _log_request(
        self,
        endpoint: Endpoint,
        request: HttpRequest,
        outcome: str,
        stats: RequestStats,
        duration_s: float,
    ) -> None:
        is_stateless = endpoint is endpoints.FILTER
        self._metrics.record_request(
            endpoint.path, outcome, duration_s=duration_s, stats=stats, is_stateless=is_stateless
        )
        self._log(
            "simulated",
            client=request.client,
            method=endpoint.method,
            endpoint=endpoint.path,
            session=request.values.get("id", ""),
            pod=stats.pod,
            pods=stats.pods,
            nodes=stats.nodes,
            outcome=outcome,
            took_ms=round(duration_s * 1e3, 3),
        )

    def _record_rejection(self, endpoint: Endpoint, outcome: str, message: str) -> None:
        self._metrics.record_rejection(endpoint.path, outcome)
        self._log(
            "refused",
            method=endpoint.method,
            endpoint=endpoint.path,
            outcome=outcome,
            message=message,
        )

    def status_route(
        self, endpoint: Endpoint, handler: Callable[[HttpRequest], Awaitable[HttpResponse]]
    ) -> Route:
        """Return a route without a timeout or request log, for probes and metrics."""

        def reject(message: str, status: int) -> HttpResponse:
            return as_problem(
                message, status, lambda outcome: self._record_rejection(endpoint, outcome, message)
            )

        return Route(endpoint=endpoint, answer=handler, refuse=reject)


def _with_retry_after(response: HttpResponse) -> HttpResponse:
    return replace(response, headers=(*response.headers, retry_after(RETRY_S)))
