"""The autoscaler process: informers, probes and metrics, and a controller while it is the leader."""

from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from typing import Final, Never

from msgspec.structs import replace

from springtide.apps.autoscaler.context import AutoscalerContext
from springtide.apps.autoscaler.controller import AutoscalerController
from springtide.apps.autoscaler.dry_run import read_only_cluster, read_only_provider
from springtide.edge.providers.port import NodeGroupProvider
from springtide.runtime.controller import ControllerRunner
from springtide.runtime.health import probe_endpoint, probe_routes
from springtide.runtime.leader_election import LeaderElectionConfig, create_elector
from springtide.runtime.service import Service

_HEALTH_CHECK: Final = probe_endpoint("/health-check", "Liveness probe")
"""The liveness probe of Cluster Autoscaler's manifests."""


class AutoscalerServer:
    """Each term opens the provider anew, and finishes its current loop before it ends."""

    def __init__(
        self,
        context: AutoscalerContext,
        open_provider: Callable[[], AbstractAsyncContextManager[NodeGroupProvider]],
        election: LeaderElectionConfig | None,
    ) -> None:
        if context.settings.is_dry_run:
            context = replace(context, cluster=read_only_cluster(context.cluster))
        self._runner: ControllerRunner[AutoscalerController] = ControllerRunner(
            context.informers,
            lambda on_change: create_elector(
                context.cluster,
                election,
                on_change=on_change,
                clock=context.clock,
                wall_clock=context.wall_clock,
                log=context.log,
            ),
            self._open_controller,
            on_leadership=self._report_leadership,
            stop_controller=AutoscalerController.stop,
        )
        self._context = replace(context, is_leader=self._runner.is_leader)
        self._open_provider = open_provider

    def service(self) -> Service:
        """Return the routes and tasks to serve."""
        service = self._runner.service(self._context.metrics.registry)
        return replace(service, routes=(*service.routes, *probe_routes(tuple, [_HEALTH_CHECK])))

    async def run(self) -> Never:
        """Compete for the lease and scale while leading. The caller runs the informers."""
        await self._runner.run()

    @asynccontextmanager
    async def _open_controller(self) -> AsyncIterator[AutoscalerController]:
        async with self._open_provider() as opened:
            provider = read_only_provider(opened) if self._context.settings.is_dry_run else opened
            yield AutoscalerController(self._context, provider)

    def _report_leadership(self, *, is_leading: bool) -> None:
        self._context.metrics.is_leader.set(is_leading)
        self._context.log("leadership", is_leader=is_leading)
