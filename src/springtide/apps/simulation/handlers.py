"""What is behind each path: requests to calls of the service, and pages about the server itself."""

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
"""Makes up the name of a session, which nobody can guess."""

DYNAMIC: Final = "dynamicFields"


class SimulationHandlers:
    """Answers the calls of one server."""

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
        """Return the routes of callers, the pages included."""
        named = {"fork", "revert", "commit"}
        return (
            self._answering.route(endpoints.FILTER, self._filter, as_filter_result),
            self._answering.route(
                endpoints.ESTIMATE, lambda asked: self._lanes.estimate(asked.body)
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

    # ---- the calls

    async def _filter(self, asked: HttpRequest) -> Answer:
        said = asked.query.get(DYNAMIC, [DynamicFields.RESET])[-1]
        if said not in [*DynamicFields]:
            known = ", ".join(DynamicFields)
            why = f'{DYNAMIC} is "{said}"; there are {known}'
            return Answer(
                body=b"".join(filter_failure(ErrorClass.INVALID, why).pieces), outcome="Invalid"
            )
        keeps = said == DynamicFields.KEEP
        return await self._lanes.filter(asked.body, keeps_dynamic=keeps)

    async def _open(self, asked: HttpRequest) -> Answer:
        name, at = self._make_name(), self._at()
        return await self._lanes.session(
            lambda service: service.open(asked.client, name, asked.body, at)
        )

    def _calling(self, verb: str) -> ServiceHandler:
        async def called(asked: HttpRequest) -> Answer:
            at = self._at()
            return await self._lanes.session(
                lambda service: service.call(asked.client, asked.values["id"], verb, asked.body, at)
            )

        return called

    async def _content(self, asked: HttpRequest) -> Answer:
        at = self._at()

        def content(service: SimulationService) -> Answer:
            return service.content(asked.client, asked.values["id"], at)

        return await self._lanes.session(content)

    async def _close(self, asked: HttpRequest) -> Answer:
        at = self._at()

        def close(service: SimulationService) -> Answer:
            return service.close(asked.client, asked.values["id"], at)

        return await self._lanes.session(close)

    def _at(self) -> RequestTime:
        return RequestTime(
            elapsed_s=self._times.clock.monotonic_s(), unix_s=self._times.calendar.unix_s()
        )

    # ---- pages

    async def _metrics(self, _asked: HttpRequest) -> HttpResponse:
        return HttpResponse(body=generate_latest(self._registry), content_type=CONTENT_TYPE)


async def _version(_asked: HttpRequest) -> HttpResponse:
    return HttpResponse(body=msgspec.json.encode(Version(__version__)))


async def _openapi(_asked: HttpRequest) -> HttpResponse:
    return HttpResponse(body=msgspec.json.encode(endpoints.openapi()))
