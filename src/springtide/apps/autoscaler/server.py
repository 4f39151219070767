"""The autoscaler process: informers, probes and metrics, and a controller while it is the leader."""

import asyncio
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager
from functools import partial
from typing import Never

from msgspec.structs import replace

from springtide.apps.autoscaler.context import AutoscalerContext
from springtide.apps.autoscaler.controller import AutoscalerController
from springtide.edge.providers.port import NodeGroupProvider
from springtide.edge.serving import HealthCheck
from springtide.runtime.health import ReadinessChecks, metrics_route, probe_routes
from springtide.runtime.leader_election import LeaderElectionConfig, create_elector
from springtide.runtime.service import Service, freeze_heap_after


class AutoscalerServer:
    """A standby keeps its cache up to date, so that it can take over at once."""

    def __init__(
        self,
        context: AutoscalerContext,
        open_provider: Callable[[], AbstractAsyncContextManager[NodeGroupProvider]],
        election: LeaderElectionConfig | None,
    ) -> None:
        self._elector = create_elector(
            context.cluster,
            election,
            on_change=self._set_leading,
            clock=context.clock,
            wall_clock=context.wall_clock,
            log=context.log,
        )
        self._context = replace(context, is_leader=self._is_leader)
        self._open_provider = open_provider
        self._is_leading = self._is_stopping = False
        self._controller: AutoscalerController | None = None
        self._idle = asyncio.Event()
        self._idle.set()

    def service(self) -> Service:
        """Return the routes and tasks to serve."""
        informers = self._context.informers
        readiness = ReadinessChecks(
            lambda: [HealthCheck(name="informers", why=informers.stale_reason)]
        )
        return Service(
            routes=(*probe_routes(readiness), metrics_route(self._context.metrics.registry)),
            readiness=readiness,
            tasks=(informers.run, self.run, partial(freeze_heap_after, informers.synced)),
            on_drained=self.stop,
        )

    async def run(self) -> Never:
        """Compete for the lease once the cache is filled, and run a controller for each term."""
        context = self._context
        await context.informers.synced.wait()
        context.informers.flush().sync()  # In a large cluster this would stall the lease.
        async with asyncio.TaskGroup() as group:
            group.create_task(self._elector.run())
            while True:
                context.informers.flush().sync()
                await asyncio.sleep(0.2)
                if self._is_leading and not self._is_stopping:
                    await self._lead()

    async def stop(self) -> None:
        """Let the current loop finish, then release the lease."""
        self._is_stopping = True
        if self._controller is not None:
            self._controller.stop()
        await self._idle.wait()
        await self._elector.release()

    async def _lead(self) -> None:
        self._idle.clear()
        async with self._open_provider() as provider:
            if self._is_leading and not self._is_stopping:
                self._controller = AutoscalerController(self._context, provider)
                await self._controller.run()
        self._idle.set()

    def _is_leader(self) -> bool:
        return self._is_leading and self._elector.is_leader()

    def _set_leading(self, *, is_leading: bool) -> None:
        self._is_leading = is_leading
        self._context.metrics.is_leader.set(is_leading)
        self._context.log("leadership", is_leader=is_leading)
        if not is_leading and self._controller is not None:
            self._controller.stop()
