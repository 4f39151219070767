"""HTTP handlers of the simulation service."""

from collections.abc import Callable
from typing import Final

from prometheus_client import CollectorRegistry, generate_latest

from springtide.apps.extender.device_metrics import CONTENT_TYPE
from springtide.apps.simulation import endpoints
from springtide.apps.simulation.access import SimulationClocks
from springtide.apps.simulation.dispatch import SimulationQueues
from springtide.apps.simulation.metrics import SimulationMetrics
from springtide.apps.simulation.middleware import (
    RequestMiddleware,
    ServiceHandler,
    SimulationReadiness,
    as_filter_result,
)
from springtide.apps.simulation.sessions import (
    RequestTime,
    ServiceResponse,
    SimulationService,
    filter_failure,
)
from springtide.apps.simulation.settings import SimulationServerLimits
from springtide.edge.json_log import Log
from springtide.edge.serving import HttpRequest, HttpResponse, Route
from springtide.runtime.health import VERSION_ROUTE, json_handler, probe_routes
from springtide.wire.simulation import ErrorClass
from springtide.wire.simulation.requests import DynamicFields

SessionIdFactory = Callable[[], str]
"""Generates an unguessable session ID."""

DYNAMIC: Final = "dynamicFields"


class SimulationHandlers:
    def __init__(
        self,
        queues: SimulationQueues,
        *,
        limits: SimulationServerLimits,
        clocks: SimulationClocks,
        new_session_id: SessionIdFactory,
        readiness: SimulationReadiness,
        registry: CollectorRegistry,
        log: Log,
    ) -> None:
        self._queues = queues
        self._clocks = clocks
        self._new_session_id = new_session_id
        self._registry = registry
        self._readiness = readiness
        self._middleware = RequestMiddleware(
            limits, clocks.clock, readiness=readiness, metrics=SimulationMetrics(registry), log=log
        )

    def routes(self) -> tuple[Route, ...]:
        """Return the routes of the main listener, including probes and metrics."""
        small_verbs = {"fork", "revert", "commit"}
        return (
            self._middleware.route(endpoints.FILTER, self._filter, as_filter_result),
            self._middleware.route(
                endpoints.ESTIMATE, lambda request: self._queues.estimate(request.body)
            ),
            self._middleware.route(endpoints.OPEN, self._open),
            self._middleware.route(endpoints.GET, self._content),
            self._middleware.route(endpoints.CLOSE, self._close),
            self._middleware.route(endpoints.EVALUATE, self._verb_handler("evaluate")),
            *(
                self._middleware.route(
                    endpoint, self._verb_handler(verb), is_small=verb in small_verbs
                )
                for verb, endpoint in endpoints.CHANGES.items()
            ),
            self._middleware.status_route(endpoints.OPENAPI, json_handler(endpoints.openapi)),
            *self.status_routes(),
        )

    def status_routes(self) -> tuple[Route, ...]:
        """Return the routes of probes and metrics."""
        probes = probe_routes(
            self._readiness.checks, (endpoints.HEALTHZ, endpoints.LIVEZ, endpoints.READYZ)
        )
        return (
            *(self._middleware.status_route(route.endpoint, route.answer) for route in probes),
            self._middleware.status_route(endpoints.VERSION, VERSION_ROUTE.answer),
            self._middleware.status_route(endpoints.METRICS, self._metrics),
        )

    async def _filter(self, request: HttpRequest) -> ServiceResponse:
        value = request.query.get(DYNAMIC, [DynamicFields.RESET])[-1]
        if value not in [*DynamicFields]:
            choices = ", ".join(DynamicFields)
            message = f'{DYNAMIC} is "{value}"; expected one of {choices}'
            return ServiceResponse(
                body=b"".join(filter_failure(ErrorClass.INVALID, message).pieces), outcome="Invalid"
            )
        keeps_dynamic = value == DynamicFields.KEEP
        return await self._queues.filter(request.body, keeps_dynamic=keeps_dynamic)

    async def _open(self, request: HttpRequest) -> ServiceResponse:
        name, now = self._new_session_id(), self._now()
        return await self._queues.session(
            lambda service: service.open(request.client, name, request.body, now)
        )

    def _verb_handler(self, verb: str) -> ServiceHandler:
        async def handle(request: HttpRequest) -> ServiceResponse:
            now = self._now()
            return await self._queues.session(
                lambda service: service.call(
                    request.client, request.values["id"], verb, request.body, now
                )
            )

        return handle

    async def _content(self, request: HttpRequest) -> ServiceResponse:
        now = self._now()

        def content(service: SimulationService) -> ServiceResponse:
            return service.content(request.client, request.values["id"], now)

        return await self._queues.session(content)

    async def _close(self, request: HttpRequest) -> ServiceResponse:
        now = self._now()

        def close(service: SimulationService) -> ServiceResponse:
            return service.close(request.client, request.values["id"], now)

        return await self._queues.session(close)

    def _now(self) -> RequestTime:
        return RequestTime(
            elapsed_s=self._clocks.clock.monotonic_s(), unix_s=self._clocks.wall_clock.unix_s()
        )

    async def _metrics(self, _request: HttpRequest) -> HttpResponse:
        return HttpResponse(body=generate_latest(self._registry), content_type=CONTENT_TYPE)
