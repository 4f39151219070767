"""HTTP handlers of the sidecar."""

import hmac
from collections.abc import Awaitable, Callable
from typing import Final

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
from springtide.replicas.apps.sidecar.drain import ApplicationDrain
from springtide.replicas.apps.sidecar.pod_marker import PodMarker
from springtide.replicas.apps.sidecar.requests import RequestCounter
from springtide.replicas.apps.sidecar.responses import to_member_page, to_status_page
from springtide.replicas.member.configuration import redact
from springtide.replicas.member.prestop import PRESTOP_S, PreStopHook, ReadPod
from springtide.replicas.model.limits import REPLICAS_MAX, RoundSchedule
from springtide.replicas.store import StoreFault
from springtide.replicas.wire.sidecar_api import (
    ADMIN_FOLDER,
    OrderAsked,
    RecoveredAsked,
    ReleaseAsked,
    Said,
    ScheduleAsked,
    ShutdownAsked,
    ThawAsked,
)
from springtide.runtime.health import (
    OPENAPI,
    VERSION_ROUTE,
    json_handler,
    metrics_route,
    probe_routes,
)
from springtide.wire.openapi import Endpoint

BODY: Final = BodyLimits(size_max=64 << 10, time_s_max=10.0)
SECONDS_MAX: Final = 24 * 3600.0
STORE_S_MAX: Final = 8.0
"""Shorter than the timeout of the command-line client, which then prints the reason."""
STATUS_AGE_S_MAX: Final = 60.0
"""Readiness fails when the store's last confirmation is older than this."""
ADMIN: Final = "admin"
"""The name of a client that has shown a credential."""
_NO_TOKEN: Final = text_response(
    "This call needs a credential. Run the command in the sidecar's container, which must have a "
    f"volume at {ADMIN_FOLDER}; or set process.tokenFile, and send that token.",
    401,
)


class SidecarHandlers:
    def __init__(
        self,
        controller: ReplicaController,
        configuration: object,
        *,
        registry: CollectorRegistry,
        token_file: str,
        prestop_on_metrics: bool,
        log: Log,
        requests: RequestCounter | None = None,
        drain: ApplicationDrain | None = None,
        read_pod: ReadPod | None = None,
        grace_s: float | None = None,
        marker: PodMarker | None = None,
    ) -> None:
        self.marker = marker
        self._controller = controller
        self.configuration = configuration
        self.registry = registry
        self._token_file = token_file
        self._prestop_on_metrics = prestop_on_metrics
        self._log = log
        self.hook = PreStopHook(
            controller,
            read_pod,
            log=log,
            drain=drain,
            wait_until_idle=None if requests is None else requests.wait_until_idle,
            timeout_s=max(PRESTOP_S, grace_s or 0),
            marker=marker,
        )

    def routes(self) -> tuple[Route, ...]:
        """Return the routes of the admin API. They need one of the guards."""
        return (
            Route(endpoint=endpoints.STATUS, answer=self._status),
            Route(endpoint=endpoints.MEMBERS, answer=self._members),
            Route(endpoint=endpoints.CONFIGURATION, answer=self._configuration),
            Route(endpoint=endpoints.PRESTOP, answer=self._prestop),
            self._override_route(endpoints.REPLICAS, OrderAsked, self._replicas),
            self._override_route(endpoints.SCHEDULE, ScheduleAsked, self._schedule),
            self._override_route(endpoints.SHUTDOWN, ShutdownAsked, self._shutdown),
            self._override_route(endpoints.RELEASE, ReleaseAsked, self._release),
            self._override_route(endpoints.THAW, ThawAsked, self._thaw),
            self._override_route(endpoints.RECOVERED, RecoveredAsked, self._recovered),
            *self.metrics_routes(has_prestop=False),
        )

    def metrics_routes(self, *, has_prestop: bool | None = None) -> tuple[Route, ...]:
        """Return the routes of the metrics listener, with the preStop hook if enabled."""
        wants_prestop = self._prestop_on_metrics if has_prestop is None else has_prestop
        prestop = Route(endpoint=endpoints.PRESTOP, answer=self.hook.answer)
        return (
            *probe_routes(self._checks),
            Route(endpoint=endpoints.STARTED, answer=self._started),
            Route(endpoint=endpoints.LOAD, answer=self._load),
            VERSION_ROUTE,
            metrics_route(self.registry),
            Route(endpoint=OPENAPI, answer=json_handler(endpoints.openapi)),
            *((prestop,) if wants_prestop else ()),
        )

    async def guard(self, route: Route, asked: HttpRequest) -> str | HttpResponse:
        """Require the bearer token on the admin port. Without one, a member takes no orders there.

        Loopback is no credential, because the server shares it.
        """
        if route.endpoint.is_public:
            return ""
        if not self._token_file:
            return "" if route.endpoint in endpoints.HARMLESS else _NO_TOKEN
        try:
            expected = bearer(self._token_file)["Authorization"]
        except HttpConfigError as error:
            self._log("token_unreadable", is_fault=True, why=str(error))
            return text_response("The token of this member cannot be read; see its log.", 503)
        presented = asked.header("authorization")
        if not hmac.compare_digest(presented.encode(), expected.encode()):
            return text_response(
                "A valid token is required: send Authorization: Bearer TOKEN.", 401
            )
        return ADMIN

    async def socket_guard(self, _route: Route, _asked: HttpRequest) -> str | HttpResponse:
        """Whoever can open the socket has its volume, and needs no token."""
        return ADMIN

    async def _prestop(self, request: HttpRequest) -> HttpResponse:
        return await self.hook.answer(request, is_admin=request.client == ADMIN)

    async def _status(self, _request: HttpRequest) -> HttpResponse:
        return HttpResponse(body=msgspec.json.encode(to_status_page(self._controller.snapshot())))

    async def _load(self, _request: HttpRequest) -> HttpResponse:
        return HttpResponse(body=msgspec.json.encode(self._controller.peers.own_page()))

    async def _members(self, request: HttpRequest) -> HttpResponse:
        mode, service = (
            _query_parameter(request, "mode") or "ready",
            _query_parameter(request, "service"),
        )
        if mode not in {"ready", "target", "all"}:
            return text_response(f'Invalid mode "{mode}"; use ready, target or all.', 400)
        members = [
            to_member_page(member)
            for member in self._controller.all_members()
            if (not service or member.service == service)
            and (mode == "all" or (member.is_target if mode == "target" else member.is_ready))
        ]
        return HttpResponse(body=msgspec.json.encode(members))

    async def _configuration(self, _request: HttpRequest) -> HttpResponse:
        return HttpResponse(body=msgspec.json.encode(redact(self.configuration)))

    async def _started(self, _request: HttpRequest) -> HttpResponse:
        """Unlike `/readyz`, this outlasts a store outage, which must not take a pod out of service."""
        if self._controller.snapshot().is_starting:
            return text_response(
                "This member is not Ready yet; see `springtide replicas status`.", 503
            )
        return text_response("ok", 200)

    async def _replicas(self, request: OrderAsked) -> str:
        if request.replicas is not None and not 1 <= request.replicas <= REPLICAS_MAX:
            raise ValueError(
                f"replicas: {request.replicas} is out of range; use 1 to {REPLICAS_MAX}, or null "
                "to clear the override."
            )
        await self._controller.overrides.replicas(request.replicas, is_forced=request.force)
        if request.replicas is None:
            return "Override cleared; scaling follows the load again."
        return f"Override set to {request.replicas} replicas, subject to the bounds."

    async def _schedule(self, request: ScheduleAsked) -> str:
        times = (request.start_seconds, request.end_seconds, request.scaling_seconds)
        for name, seconds in zip(
            ("startSeconds", "endSeconds", "scalingSeconds"), times, strict=True
        ):
            _check_seconds(name, seconds)
        start, end, scaling = (int(seconds * 1000) for seconds in times)
        schedule = RoundSchedule(start_delay_ms=start, period_ms=end, scaling_delay_ms=scaling)
        await self._controller.overrides.reschedule(schedule)
        return "The current round will run no earlier than requested."

    async def _shutdown(self, request: ShutdownAsked) -> str:
        _check_seconds("inSeconds", request.in_seconds)
        self._controller.overrides.shutdown(request.in_seconds)
        return f"This member starts draining in {request.in_seconds:g} s."

    async def _release(self, request: ReleaseAsked) -> str:
        _check_operator(request.operator)
        return await self._controller.overrides.release(
            request.index, operator=request.operator, timeout_s=STORE_S_MAX
        )

    async def _thaw(self, request: ThawAsked) -> str:
        _check_operator(request.operator)
        self._controller.overrides.thaw()
        return f"{request.operator} resumed scale-down."

    async def _recovered(self, request: RecoveredAsked) -> str:
        await self._controller.declare_recovered(
            holds_state=request.holds_state, timeout_s=STORE_S_MAX
        )
        return "Recovery recorded."

    def _override_route[T](
        self, endpoint: Endpoint, kind: type[T], apply: Callable[[T], Awaitable[str]]
    ) -> Route:
        async def handle(request: HttpRequest) -> HttpResponse:
            try:
                message = await apply(msgspec.json.decode(bytes(request.body or b"{}"), type=kind))
            except (msgspec.DecodeError, ValueError) as error:
                return text_response(str(error), 400)
            except NotLeaderError as error:
                return text_response(str(error), 409)
            except StoreFault as error:
                return text_response(f"The store operation failed: {error}", 503)
            self._log("ordered", path=endpoint.path, message=message)
            return HttpResponse(body=msgspec.json.encode(Said(message=message)))

        return Route(endpoint=endpoint, answer=handle, limits=BODY)

    def _checks(self) -> list[HealthCheck]:
        snapshot = self._controller.snapshot()
        age_s = snapshot.status_age_s(snapshot.at_ms)
        is_stale = age_s is None or age_s > STATUS_AGE_S_MAX
        return [HealthCheck(name="store", why="the store is unavailable" if is_stale else "")]


def _query_parameter(request: HttpRequest, name: str) -> str:
    return request.query.get(name, [""])[0]


def _check_operator(name: str) -> None:
    if not name:
        raise ValueError("operator: a name is required for the audit log.")


def _check_seconds(name: str, value: float) -> None:
    if not 0 <= value <= SECONDS_MAX:
        raise ValueError(f"{name}: {value:g} is out of range; use 0 to {SECONDS_MAX:g} seconds.")
