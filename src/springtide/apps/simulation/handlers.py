"""HTTP handlers of the simulation service."""

from collections.abc import Callable
from typing import Final

import msgspec
from prometheus_client import CollectorRegistry, generate_latest

from springtide import __version__
from springtide.apps.extender.device_metrics import CONTENT_TYPE
from springtide.apps.extender.endpoints import Version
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
from springtide.apps.simulation.sessions import RequestTime, SimulationService, filter_failure
from springtide.apps.simulation.sessions import ServiceResponse as Answer
from springtide.apps.simulation.settings import SimulationServerLimits
from springtide.edge.json_log import Log
from springtide.edge.serving import HttpRequest, HttpResponse, Route
from springtide.runtime.health import probe_routes
from springtide.wire.simulation import ErrorClass
from springtide.wire.simulation.requests import DynamicFields

SessionIdFactory = Callable[[], str]
"""Generates an unguessable session ID."""

DYNAMIC: Final = "dynamicFields"


class SimulationHandlers:
    def __init__(
        self,
        lanes: SimulationQueues,
        *,
        limits: SimulationServerLimits,
        times: SimulationClocks,
        make_name: SessionIdFactory,
        readiness: SimulationReadiness,
        registry: CollectorRegistry,
        log: Log,
    ) -> None:
        self._lanes = lanes
        self._times = times
        self._make_name = make_name
        self._registry = registry
        self._readiness = readiness
        self._answering = RequestMiddleware(
            limits, times.clock, readiness=readiness, figures=SimulationMetrics(registry), log=log
        )

    def calls(self) -> tuple[Route, ...]:
        """Return the routes of the main listener, including probes and metrics."""
        named = {"fork", "revert", "commit"}
        return (
            self._answering.route(endpoints.FILTER, self._filter, as_filter_result),
            self._answering.route(
                endpoints.ESTIMATE, lambda request: self._lanes.estimate(request.body)
            ),
            self._answering.route(endpoints.OPEN, self._open),
            self._answering.route(endpoints.GET, self._content),
            self._answering.route(endpoints.CLOSE, self._close),
            self._answering.route(endpoints.EVALUATE, self._calling("evaluate")),
            *(
                self._answering.route(endpoint, self._calling(verb), is_small=verb in named)
                for verb, endpoint in endpoints.CHANGES.items()
            ),
            self._answering.page(endpoints.OPENAPI, _openapi),
            *self.pages(),
        )

    def pages(self) -> tuple[Route, ...]:
        """Return the routes of probes and metrics."""
        probes = probe_routes(
            self._readiness.checks, (endpoints.HEALTHZ, endpoints.LIVEZ, endpoints.READYZ)
        )
        return (
            *(self._answering.page(route.endpoint, route.answer) for route in probes),
            self._answering.page(endpoints.VERSION, _version),
            self._answering.page(endpoints.METRICS, self._metrics),
        )

    async def _filter(self, request: HttpRequest) -> Answer:
        value = request.query.get(DYNAMIC, [DynamicFields.RESET])[-1]
        if value not in [*DynamicFields]:
            known = ", ".join(DynamicFields)
            why = f'{DYNAMIC} is "{value}"; expected one of {known}'
            return Answer(
                body=b"".join(filter_failure(ErrorClass.INVALID, why).pieces), outcome="Invalid"
            )
        keeps = value == DynamicFields.KEEP
        return await self._lanes.filter(request.body, keeps_dynamic=keeps)

    async def _open(self, request: HttpRequest) -> Answer:
        name, at = self._make_name(), self._at()
        return await self._lanes.session(
            lambda service: service.open(request.client, name, request.body, at)
        )

    def _calling(self, verb: str) -> ServiceHandler:
        async def called(request: HttpRequest) -> Answer:
            at = self._at()
            return await self._lanes.session(
                lambda service: service.call(
                    request.client, request.values["id"], verb, request.body, at
                )
            )

        return called

    async def _content(self, request: HttpRequest) -> Answer:
        at = self._at()

        def content(service: SimulationService) -> Answer:
            return service.content(request.client, request.values["id"], at)

        return await self._lanes.session(content)

    async def _close(self, request: HttpRequest) -> Answer:
        at = self._at()

        def close(service: SimulationService) -> Answer:
            return service.close(request.client, request.values["id"], at)

        return await self._lanes.session(close)

    def _at(self) -> RequestTime:
        return RequestTime(
            elapsed_s=self._times.clock.monotonic_s(), unix_s=self._times.calendar.unix_s()
        )

    async def _metrics(self, _request: HttpRequest) -> HttpResponse:
        return HttpResponse(body=generate_latest(self._registry), content_type=CONTENT_TYPE)


async def _version(_request: HttpRequest) -> HttpResponse:
    return HttpResponse(body=msgspec.json.encode(Version(__version__)))


async def _openapi(_request: HttpRequest) -> HttpResponse:
    return HttpResponse(body=msgspec.json.encode(endpoints.openapi()))
