"""Routes for health probes and Prometheus scrapes.

A server that publishes an OpenAPI document passes its own descriptions of these endpoints.
"""

from collections.abc import Callable, Iterable
from typing import Final

from prometheus_client import CONTENT_TYPE_LATEST, CollectorRegistry, generate_latest

from springtide.edge.serving import HealthCheck, HttpRequest, HttpResponse, Route, probe_response
from springtide.wire.openapi import Endpoint

Checks = Callable[[], Iterable[HealthCheck]]

_PROBES: Final = tuple(
    Endpoint(method="GET", path=path, summary="Health probe", responses={}, is_public=True)
    for path in ("/healthz", "/livez", "/readyz")
)
_METRICS: Final = Endpoint(
    method="GET", path="/metrics", summary="Prometheus metrics", responses={}, is_public=True
)


class ReadinessChecks:
    """A server's own readiness checks, followed by one that fails during shutdown."""

    def __init__(self, checks: Checks = tuple) -> None:
        self._checks = checks
        self.is_shutting_down = False

    def __call__(self) -> tuple[HealthCheck, ...]:
        reason = "the process is shutting down" if self.is_shutting_down else ""
        return (*self._checks(), HealthCheck(name="shutdown", why=reason))


def probe_routes(readiness: Checks, endpoints: Iterable[Endpoint] = _PROBES) -> tuple[Route, ...]:
    """Return the probe routes. `/readyz` runs the checks; the liveness probes always pass."""

    async def handle(request: HttpRequest) -> HttpResponse:
        checks = readiness() if request.path == "/readyz" else ()
        return probe_response((HealthCheck(name="ping"), *checks), request.path[1:], request)

    return tuple(Route(endpoint=endpoint, answer=handle) for endpoint in endpoints)


def metrics_route(registry: CollectorRegistry, endpoint: Endpoint = _METRICS) -> Route:
    async def handle(_request: HttpRequest) -> HttpResponse:
        return metrics_response(registry)

    return Route(endpoint=endpoint, answer=handle)


def metrics_response(registry: CollectorRegistry) -> HttpResponse:
    return HttpResponse(body=generate_latest(registry), content_type=CONTENT_TYPE_LATEST)
