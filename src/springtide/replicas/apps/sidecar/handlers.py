"""What is behind each path of a member: pages from a snapshot, and orders for the controller."""

import asyncio
import hmac
from collections.abc import Awaitable, Callable
from typing import Final, TypeVar

import msgspec
from prometheus_client import CollectorRegistry

from springtide.edge.http import HttpConfigError, bearer
from springtide.edge.json_log import Log
from springtide.edge.serving import (
    BodyLimits,
    HealthCheck,
    HttpRequest,
    HttpResponse,
    Route,
    text_response,
)
from springtide.replicas import NotLeaderError, ReplicaController
from springtide.replicas.apps.sidecar import endpoints
from springtide.replicas.apps.sidecar.responses import to_member_page, to_status_page
from springtide.replicas.member.configuration import redact
from springtide.replicas.member.handlers import handle_prestop
from springtide.replicas.model.limits import REPLICAS_MAX, RoundSchedule
from springtide.replicas.store import StoreError
from springtide.replicas.wire.sidecar_api import (
    OrderAsked,
    RecoveredAsked,
    ReleaseAsked,
    Said,
    ScheduleAsked,
    ShutdownAsked,
    ThawAsked,
)
from springtide.runtime.health import metrics_response, probe_routes
from springtide.wire.openapi import Endpoint

BODY: Final = BodyLimits(size_max=64 << 10, time_s_max=10.0)
SECONDS_MAX: Final = 24 * 3600.0
STATUS_AGE_S_MAX: Final = 60.0
"""So long after the store last confirmed anything is a member still ready to be asked."""

T = TypeVar("T")


class SidecarHandlers:
    """Answers the calls of one member."""

    def __init__(
        self,
        controller: ReplicaController,
        configuration: object,
        *,
        registry: CollectorRegistry,
        token_file: str,
        prestop_on_metrics: bool,
        log: Log,
    ) -> None:
        self._controller = controller
        self.configuration = configuration
        self.registry = registry
        self.exit_requested = asyncio.Event()
        self._token_file = token_file
        self._prestop_on_metrics = prestop_on_metrics
        self._log = log

    def calls(self) -> tuple[Route, ...]:
        """Return what operators call."""
        return (
            Route(endpoint=endpoints.STATUS, answer=self._status),
            Route(endpoint=endpoints.MEMBERS, answer=self._members),
            Route(endpoint=endpoints.CONFIGURATION, answer=self._configuration),
            Route(endpoint=endpoints.PRESTOP, answer=self._prestop),
            self._order(endpoints.REPLICAS, OrderAsked, self._replicas),
            self._order(endpoints.SCHEDULE, ScheduleAsked, self._schedule),
            self._order(endpoints.SHUTDOWN, ShutdownAsked, self._shutdown),
            self._order(endpoints.RELEASE, ReleaseAsked, self._release),
            self._order(endpoints.THAW, ThawAsked, self._thaw),
            self._order(endpoints.RECOVERED, RecoveredAsked, self._recovered),
            *self.pages(has_prestop=False),
        )

    def pages(self, *, has_prestop: bool | None = None) -> tuple[Route, ...]:
        """Return probes and metrics, and the hook before a stop where it is wanted there."""
        wants_prestop = self._prestop_on_metrics if has_prestop is None else has_prestop
        prestop = Route(endpoint=endpoints.PRESTOP, answer=self._prestop)
        return (
            *probe_routes(self._checks, (endpoints.HEALTHZ, endpoints.LIVEZ, endpoints.READYZ)),
            Route(endpoint=endpoints.VERSION, answer=_version),
            Route(endpoint=endpoints.METRICS, answer=self._metrics),
            Route(endpoint=endpoints.OPENAPI, answer=_openapi),
            *((prestop,) if wants_prestop else ()),
        )

    async def guard(self, route: Route, asked: HttpRequest) -> str | HttpResponse:
        """Let those in who show the token, and everybody to probes."""
        if route.endpoint.is_public or not self._token_file:
            return ""
        try:
            wanted = bearer(self._token_file)["Authorization"]
        except HttpConfigError as fault:
            self._log("token_unreadable", is_fault=True, why=str(fault))
            return text_response("The token of this member cannot be read; see its log.", 503)
        shown = asked.header("authorization")
        if not hmac.compare_digest(shown.encode(), wanted.encode()):
            return text_response("Show the token: Authorization: Bearer …", 401)
        return ""

    async def _status(self, _asked: HttpRequest) -> HttpResponse:
        return HttpResponse(body=msgspec.json.encode(to_status_page(self._controller.snapshot())))

    async def _members(self, asked: HttpRequest) -> HttpResponse:
        mode, service = (
            _query_parameter(asked, "mode") or "ready",
            _query_parameter(asked, "service"),
        )
        if mode not in {"ready", "target", "all"}:
            return text_response(f'"{mode}" is no mode; ask for ready, target or all.', 400)
        found = [
            to_member_page(each)
            for each in self._controller.everybody()
            if (not service or each.service == service)
            and (mode == "all" or (each.is_target if mode == "target" else each.is_ready))
        ]
        return HttpResponse(body=msgspec.json.encode(found))

    async def _configuration(self, _asked: HttpRequest) -> HttpResponse:
        return HttpResponse(body=msgspec.json.encode(redact(self.configuration)))

    async def _prestop(self, asked: HttpRequest) -> HttpResponse:
        if _query_parameter(asked, "exit") == "true":
            self.exit_requested.set()
        return await handle_prestop(self._controller, asked)

    async def _replicas(self, asked: OrderAsked) -> str:
        if asked.replicas is not None and not 1 <= asked.replicas <= REPLICAS_MAX:
            raise ValueError(
                f"replicas: {asked.replicas} cannot be; write 1 to {REPLICAS_MAX}, or null to take "
                "the order back."
            )
        await self._controller.orders.replicas(asked.replicas, is_forced=asked.force)
        if asked.replicas is None:
            return "The order is taken back: the load decides again."
        return f"{asked.replicas} replicas are ordered, within the bounds."

    async def _schedule(self, asked: ScheduleAsked) -> str:
        times = (asked.start_seconds, asked.end_seconds, asked.scaling_seconds)
        for name, each in zip(("startSeconds", "endSeconds", "scalingSeconds"), times, strict=True):
            _check_seconds(name, each)
        start, end, scaling = (int(each * 1000) for each in times)
        schedule = RoundSchedule(start_delay_ms=start, period_ms=end, scaling_delay_ms=scaling)
        await self._controller.orders.reschedule(schedule)
        return "The running round comes no earlier than that."

    async def _shutdown(self, asked: ShutdownAsked) -> str:
        _check_seconds("inSeconds", asked.in_seconds)
        self._controller.orders.shutdown(asked.in_seconds)
        return f"This member leaves in {asked.in_seconds:g} s."

    async def _release(self, asked: ReleaseAsked) -> str:
        _check_operator(asked.operator)
        return await self._controller.orders.release(asked.index, operator=asked.operator)

    async def _thaw(self, asked: ThawAsked) -> str:
        _check_operator(asked.operator)
        self._controller.orders.thaw()
        return f"{asked.operator} lets the workload shrink again."

    async def _recovered(self, asked: RecoveredAsked) -> str:
        await self._controller.declare_recovered(holds_state=asked.holds_state)
        return "It is written down."

    def _order(
        self, endpoint: Endpoint, kind: type[T], answer: Callable[[T], Awaitable[str]]
    ) -> Route:
        async def ordered(asked: HttpRequest) -> HttpResponse:
            try:
                said = await answer(msgspec.json.decode(bytes(asked.body or b"{}"), type=kind))
            except (msgspec.DecodeError, ValueError) as fault:
                return text_response(str(fault), 400)
            except NotLeaderError as fault:
                return text_response(str(fault), 409)
            except StoreError as fault:
                return text_response(f"The store did not do it: {fault}", 503)
            self._log("ordered", path=endpoint.path, message=said)
            return HttpResponse(body=msgspec.json.encode(Said(message=said)))

        return Route(endpoint=endpoint, answer=ordered, limits=BODY)

    def _checks(self) -> list[HealthCheck]:
        snapshot = self._controller.snapshot()
        age_s = snapshot.status_age_s(snapshot.at_ms)
        is_stale = age_s is None or age_s > STATUS_AGE_S_MAX
        return [HealthCheck(name="store", why="the store is not heard" if is_stale else "")]

    async def _metrics(self, _asked: HttpRequest) -> HttpResponse:
        return metrics_response(self.registry)


async def _version(_asked: HttpRequest) -> HttpResponse:
    return HttpResponse(body=msgspec.json.encode(endpoints.Version()))


async def _openapi(_asked: HttpRequest) -> HttpResponse:
    return HttpResponse(body=msgspec.json.encode(endpoints.openapi()))


def _query_parameter(asked: HttpRequest, name: str) -> str:
    return asked.query.get(name, [""])[0]


def _check_operator(name: str) -> None:
    if not name:
        raise ValueError("operator: somebody has to answer for it; write who.")


def _check_seconds(name: str, value: float) -> None:
    if not 0 <= value <= SECONDS_MAX:
        raise ValueError(f"{name}: {value:g} cannot be; write seconds from 0 to {SECONDS_MAX:g}.")
