"""The endpoints that every server has: health probes, the version and Prometheus metrics."""

from collections.abc import Awaitable, Callable, Iterable
from typing import Any, Final

import msgspec
from prometheus_client import CONTENT_TYPE_LATEST, CollectorRegistry, generate_latest

from springtide import __version__
from springtide.edge.serving import HealthCheck, HttpRequest, HttpResponse, Route, probe_response
from springtide.wire.openapi import TEXT, Content, Endpoint, Parameter

Checks = Callable[[], Iterable[HealthCheck]]


class Version(msgspec.Struct, frozen=True):
    """The version of the program."""

    version: str


def public_endpoint(path: str, summary: str, content: Content) -> Endpoint:
    """Return a GET endpoint that needs no authentication and cannot fail."""
    return Endpoint(
        method="GET", path=path, summary=summary, responses={200: content}, is_public=True
    )


def probe_endpoint(path: str, summary: str) -> Endpoint:
    failure = Content(media_type=TEXT, description="The failed checks and their reasons.")
    verbose = Parameter(name="verbose", description="List the individual checks.", is_flag=True)
    return Endpoint(
        method="GET",
        path=path,
        summary=summary,
        responses={200: Content(media_type=TEXT), 503: failure},
        parameters=(verbose,),
        is_public=True,
    )


HEALTHZ: Final = probe_endpoint("/healthz", "Liveness probe")
LIVEZ: Final = probe_endpoint("/livez", "Liveness probe")
READYZ: Final = probe_endpoint("/readyz", "Readiness probe")
VERSION: Final = public_endpoint("/version", "Get the version", Content(body_type=Version))
METRICS: Final = public_endpoint(
    "/metrics", "Get Prometheus metrics", Content(media_type=CONTENT_TYPE_LATEST)
)
OPENAPI: Final = public_endpoint(
    "/openapi.json", "Get this OpenAPI document", Content(body_type=dict[str, Any])
)
PROBES: Final = (HEALTHZ, LIVEZ, READYZ)


class ReadinessChecks:
    """A server's own readiness checks, followed by one that fails during shutdown."""

    def __init__(self, checks: Checks = tuple) -> None:
        self._checks = checks
        self.is_shutting_down = False

    def __call__(self) -> tuple[HealthCheck, ...]:
        reason = "the process is shutting down" if self.is_shutting_down else ""
        return (*self._checks(), HealthCheck(name="shutdown", why=reason))


def probe_routes(readiness: Checks, endpoints: Iterable[Endpoint] = PROBES) -> tuple[Route, ...]:
    """Return the probe routes. `/readyz` runs the checks; the liveness probes always pass."""

    async def handle(request: HttpRequest) -> HttpResponse:
        checks = readiness() if request.path == "/readyz" else ()
        return probe_response((HealthCheck(name="ping"), *checks), request.path[1:], request)

    return tuple(Route(endpoint=endpoint, answer=handle) for endpoint in endpoints)


def metrics_route(registry: CollectorRegistry) -> Route:
    async def handle(_request: HttpRequest) -> HttpResponse:
        return HttpResponse(body=generate_latest(registry), content_type=CONTENT_TYPE_LATEST)

    return Route(endpoint=METRICS, answer=handle)


def json_handler(
    document: Callable[[], object],
) -> Callable[[HttpRequest], Awaitable[HttpResponse]]:
    """Return a handler whose response does not depend on the request."""

    async def handle(_request: HttpRequest) -> HttpResponse:
        return HttpResponse(body=msgspec.json.encode(document()))

    return handle


VERSION_ROUTE: Final = Route(endpoint=VERSION, answer=json_handler(lambda: Version(__version__)))
