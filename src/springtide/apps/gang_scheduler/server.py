"""The processes of both modes: informers, probes and metrics, and a controller while leading."""

import asyncio
import math
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from functools import partial
from typing import Any, Final, Generic, Never, TypeVar

import msgspec
from msgspec.structs import replace

from springtide.apps.gang_scheduler.context import GangContext
from springtide.apps.gang_scheduler.controller import GangController
from springtide.apps.gang_scheduler.standalone import StandaloneController
from springtide.apps.gang_scheduler.volcano import Response, VolcanoController
from springtide.edge.serving import HealthCheck, HttpRequest, HttpResponse, Route, text_response
from springtide.edge.serving.bodies import BodyLimits
from springtide.model.gang_job import EvictionReason
from springtide.runtime.health import ReadinessChecks, metrics_route, probe_routes
from springtide.runtime.leader_election import LeaderElectionConfig, create_elector
from springtide.runtime.service import Service, freeze_heap_after
from springtide.wire import volcano
from springtide.wire.openapi import Content, Endpoint

ControllerT = TypeVar("ControllerT", bound=GangController)

BODY_LIMITS: Final = BodyLimits(size_max=256 << 20, time_s_max=30)
SILENCE_S_MAX: Final = 60.0
"""A sidecar leads until its Volcano has made no request for this long."""
DRAIN_S_MAX: Final = 15.0
TAKEOVER_S: Final = 1.0
"""The time for the watches to deliver the last writes of the previous leader."""
_POLL_S: Final = 0.2
_VERBS: Final[
    Mapping[str, tuple[type, Callable[[VolcanoController, Any], Awaitable[Response]]]]
] = {
    "prioritize": (volcano.TaskRequest, VolcanoController.prioritize),
    "allocateFunc": (volcano.TaskRequest, VolcanoController.allocate),
    "deallocateFunc": (volcano.TaskRequest, VolcanoController.deallocate),
    "jobReady": (volcano.JobRequest, VolcanoController.is_job_ready),
    "preemptable": (
        volcano.VictimsRequest,
        partial(VolcanoController.victims, reason=EvictionReason.PREEMPT),
    ),
    "reclaimable": (
        volcano.VictimsRequest,
        partial(VolcanoController.victims, reason=EvictionReason.RECLAIM),
    ),
}


def standalone_service(context: GangContext, election: LeaderElectionConfig | None) -> Service:
    """Return the service of `gang run`."""
    elector = create_elector(
        context.cluster,
        election,
        on_change=partial(context.log, "leadership"),
        clock=context.clock,
        wall_clock=context.wall_clock,
        log=context.log,
    )
    runner = _TermRunner(replace(context, is_leader=elector.is_leader), StandaloneController)

    async def elect() -> Never:
        await context.informers.synced.wait()
        await elector.run()

    async def stop() -> None:
        await runner.drain()
        await elector.release()

    service = runner.service()
    return replace(service, tasks=(*service.tasks, elect), on_drained=stop)


def volcano_service(context: GangContext) -> Service:
    """Return the service of `gang volcano`. Only the leading Volcano calls its sidecar."""
    last_request_s = -math.inf

    def is_leader() -> bool:
        return context.clock.monotonic_s() < last_request_s + SILENCE_S_MAX

    runner = _TermRunner(replace(context, is_leader=is_leader), VolcanoController)

    async def handle(verb: str, request: HttpRequest) -> HttpResponse:
        nonlocal last_request_s
        request_type, method = _VERBS.get(verb, (volcano.IgnoredRequest, None))
        try:
            body: object = msgspec.json.decode(request.body, type=request_type)
            last_request_s = context.clock.monotonic_s()
            if method is None:
                response = volcano.NEUTRAL_RESPONSES[verb]
            elif runner.controller is None or context.informers.is_stale:
                return text_response("The view of the cluster is not current; retry.", 503)
            else:
                response = await method(runner.controller, body)
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            return text_response(f"The body is not a {verb} request of Volcano: {error}", 400)
        return HttpResponse(body=msgspec.json.encode(response))

    verbs = [
        Route(
            endpoint=Endpoint(
                method="POST", path=f"/{verb}", summary=verb, body=Content(), responses={}
            ),
            answer=partial(handle, verb),
            limits=BODY_LIMITS,
        )
        for verb in (*_VERBS, *volcano.NEUTRAL_RESPONSES)
    ]
    service = runner.service()
    return replace(
        service,
        routes=(*service.routes, *verbs),
        metrics_routes=service.routes,
        bodies_bytes_max=BODY_LIMITS.size_max,
    )


class _TermRunner(Generic[ControllerT]):
    """Runs a new controller for each term. A standby only keeps its informer cache current."""

    def __init__(self, context: GangContext, create: Callable[[GangContext], ControllerT]) -> None:
        self._context = context
        self._create = create
        self.controller: ControllerT | None = None

    def service(self) -> Service:
        informers, metrics = self._context.informers, self._context.metrics
        metrics.is_leader.set_function(lambda: self.controller is not None)
        readiness = ReadinessChecks(
            lambda: [HealthCheck(name="informers", why=informers.stale_reason)]
        )
        return Service(
            routes=(*probe_routes(readiness), metrics_route(metrics.registry)),
            readiness=readiness,
            tasks=(informers.run, self._run, partial(freeze_heap_after, informers.synced)),
        )

    async def drain(self) -> None:
        if self.controller is not None:
            with suppress(TimeoutError):
                async with asyncio.timeout(DRAIN_S_MAX):
                    await self.controller.drain()

    async def _run(self) -> Never:
        context = self._context
        await context.informers.synced.wait()
        while True:
            context.informers.flush().sync()
            await asyncio.sleep(_POLL_S)
            if not context.is_leader():
                continue
            await asyncio.sleep(TAKEOVER_S)
            async with asyncio.TaskGroup() as group:
                self.controller = self._create(context)
                task = group.create_task(self.controller.run())
                while context.is_leader():  # noqa: ASYNC110 - leadership ends by the clock
                    await asyncio.sleep(_POLL_S)
                self.controller = None
                task.cancel()
