"""The processes of both modes: informers, probes and metrics, and a controller while leading."""

import asyncio
import math
from collections.abc import Awaitable, Callable, Mapping
from contextlib import nullcontext, suppress
from functools import partial
from typing import Any, Final, Never

import msgspec
from msgspec.structs import replace

from springtide.apps.gang_scheduler.context import GangContext
from springtide.apps.gang_scheduler.controller import GangController
from springtide.apps.gang_scheduler.standalone import StandaloneController
from springtide.apps.gang_scheduler.volcano import Response, VolcanoController
from springtide.edge.serving import HealthCheck, HttpRequest, HttpResponse, Route, text_response
from springtide.edge.serving.bodies import BodyLimits
from springtide.model.gang_job import EvictionReason
from springtide.runtime.controller import POLL_S, ControllerRunner
from springtide.runtime.leader_election import (
    LeaderElectionConfig,
    LeaderElector,
    LeadershipCallback,
    create_elector,
)
from springtide.runtime.service import Service
from springtide.wire import volcano
from springtide.wire.openapi import Content, Endpoint

BODY_LIMITS: Final = BodyLimits(size_max=256 << 20, time_s_max=30)
SILENCE_S_MAX: Final = 60.0
"""A sidecar leads until its Volcano has made no request for this long."""
DRAIN_S_MAX: Final = 15.0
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
    runner = _create_runner(
        context,
        lambda on_change: create_elector(
            context.cluster,
            election,
            on_change=on_change,
            clock=context.clock,
            wall_clock=context.wall_clock,
            log=context.log,
        ),
        StandaloneController,
        on_leadership=partial(context.log, "leadership"),
    )
    return replace(runner.service(context.metrics.registry), on_drained=partial(_stop, runner))


def volcano_service(context: GangContext) -> Service:
    """Return the service of `gang volcano`. Only the leading Volcano calls its sidecar."""
    last_request_s = -math.inf

    def is_leader() -> bool:
        return context.clock.monotonic_s() < last_request_s + SILENCE_S_MAX

    runner = _create_runner(context, partial(_SidecarElector, is_leader), VolcanoController)

    async def handle(verb: str, request: HttpRequest) -> HttpResponse:
        nonlocal last_request_s
        request_type, method = _VERBS.get(verb, (volcano.IgnoredRequest, None))
        try:
            body: object = msgspec.json.decode(request.body, type=request_type)
            last_request_s = context.clock.monotonic_s()
            if method is None:
                response = volcano.NEUTRAL_RESPONSES[verb]
            elif runner.controller is not None and not context.informers.is_stale:
                response = await method(runner.controller, body)
            elif volcano.needs_scores(body):
                response = volcano.NO_SCORES
            else:
                return text_response("The view of the cluster is not current; retry.", 503)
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

    def checks() -> list[HealthCheck]:
        problem = runner.controller.problem if runner.controller else ""
        return [HealthCheck(name="volcano", why=problem)]

    service = runner.service(context.metrics.registry, checks)
    return replace(
        service,
        routes=(*service.routes, *verbs),
        metrics_routes=service.routes,
        bodies_bytes_max=BODY_LIMITS.size_max,
        on_drained=partial(_stop, runner),
    )


async def _stop[ControllerT: GangController](runner: ControllerRunner[ControllerT]) -> None:
    """Finish the running binds and evictions and then stop, so that no gang is left half done."""
    if (controller := runner.controller) is not None:
        with suppress(TimeoutError):
            async with asyncio.timeout(DRAIN_S_MAX):
                await controller.drain()
                await controller.finish_evictions()
                await controller.publish_evictions()
    await runner.stop()


def _create_runner[ControllerT: GangController](
    context: GangContext,
    elector: Callable[[LeadershipCallback], LeaderElector],
    controller: Callable[[GangContext], ControllerT],
    *,
    on_leadership: LeadershipCallback | None = None,
) -> ControllerRunner[ControllerT]:
    runner: ControllerRunner[ControllerT] = ControllerRunner(
        context.informers,
        elector,
        lambda: nullcontext(controller(replace(context, is_leader=runner.is_leader))),
        on_leadership=on_leadership,
    )
    context.metrics.is_leader.set_function(lambda: runner.controller is not None)
    return runner


class _SidecarElector:
    """Stands in for leader election by Lease: polls `is_leader`, and reports each change."""

    def __init__(self, is_leader: Callable[[], bool], on_change: LeadershipCallback) -> None:
        self.is_leader = is_leader
        self._on_change = on_change

    async def run(self) -> Never:
        is_leading = False
        while True:
            if self.is_leader() != is_leading:
                is_leading = not is_leading
                self._on_change(is_leading=is_leading)
            await asyncio.sleep(POLL_S)

    async def release(self) -> None:
        """Do nothing, because the lease is Volcano's."""
