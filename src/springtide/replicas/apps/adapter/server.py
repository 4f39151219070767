"""The adapter server.

Readiness does not depend on Prometheus: an unavailable APIService harms the cluster more than one
that returns errors for some metrics.
"""

import asyncio
from functools import partial

import msgspec
from prometheus_client import CollectorRegistry

from springtide.base.clock import Clock, WallClock
from springtide.edge.json_log import Log
from springtide.edge.kube.authorization import Authorizer
from springtide.edge.kube.transport import ApiTransport
from springtide.replicas.apps.adapter.authentication import Authenticator
from springtide.replicas.apps.adapter.handlers import AdapterHandlers, status_response
from springtide.replicas.apps.adapter.metrics import AdapterMetrics
from springtide.replicas.apps.adapter.provider import MetricProvider
from springtide.replicas.apps.adapter.sample_cache import SampleCache
from springtide.replicas.apps.adapter.settings import AdapterSettings
from springtide.replicas.apps.adapter.upstream import UpstreamClient
from springtide.replicas.apps.adapter.workload_cache import WorkloadCache
from springtide.replicas.prometheus import PrometheusClient
from springtide.runtime.service import AsyncCallback, Listeners, Service, serve


class AdapterClocks(msgspec.Struct, frozen=True):
    clock: Clock
    wall_clock: WallClock


class AdapterServer:
    def __init__(
        self,
        api: ApiTransport,
        prometheus: PrometheusClient,
        *,
        settings: AdapterSettings,
        clocks: AdapterClocks,
        log: Log,
        upstream: UpstreamClient | None = None,
    ) -> None:
        self._settings = settings
        self._log = log
        self.registry = CollectorRegistry()
        metrics = AdapterMetrics(self.registry)
        clock, wall_clock = clocks.clock, clocks.wall_clock
        self.samples = SampleCache(
            prometheus,
            [served.metric for served in settings.served],
            clock=clock,
            wall_clock=wall_clock,
            metrics=metrics,
            log=log,
        )
        self.authenticator = Authenticator(api, clock=clock, log=log)
        self.handlers = AdapterHandlers(
            settings,
            authenticator=self.authenticator,
            authorizer=Authorizer(api, clock=clock),
            provider=MetricProvider(
                self.samples, WorkloadCache(api, clock=clock, log=log), clock=clock
            ),
            upstream=upstream,
            metrics=metrics,
            registry=self.registry,
            clock=clock,
            wall_clock=wall_clock,
            log=log,
        )

    async def run(self, endpoints: Listeners, stop: asyncio.Event) -> None:
        """Serve until `stop` is set. Fails if the front-proxy configuration is unreadable."""
        certificates = endpoints.certificates
        tasks: list[AsyncCallback] = [self.samples.refresh_periodically]
        if self._settings.knows_front_proxy:
            await self.authenticator.read_front_proxy(certificates)
            tasks.append(partial(self.authenticator.reload_front_proxy, certificates))
        service = Service(
            routes=self.handlers.routes(),
            metrics_routes=self.handlers.metrics_routes(),
            error_response=status_response,
            tasks=tasks,
            readiness=self.handlers.readiness,
            shutdown_delay_s=self._settings.deadlines.leave_s,
            drain_s=self._settings.deadlines.drain_s,
            on_drained=self.samples.close,
        )
        await serve(service, endpoints, stop, log=self._log)
