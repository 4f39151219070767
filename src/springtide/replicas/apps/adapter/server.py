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
from springtide.edge.kube.transport import ApiTransport
from springtide.replicas.apps.adapter.authentication import Authenticator
from springtide.replicas.apps.adapter.authorization import Authorizer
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
    calendar: WallClock


class AdapterServer:
    def __init__(
        self,
        api: ApiTransport,
        prometheus: PrometheusClient,
        *,
        settings: AdapterSettings,
        times: AdapterClocks,
        log: Log,
        upstream: UpstreamClient | None = None,
    ) -> None:
        self._settings = settings
        self._log = log
        self.registry = CollectorRegistry()
        metrics = AdapterMetrics(self.registry)
        clock, calendar = times.clock, times.calendar
        self.tables = SampleCache(
            prometheus,
            [each.metric for each in settings.served],
            clock=clock,
            calendar=calendar,
            figures=metrics,
            log=log,
        )
        self.identity = Authenticator(api, clock=clock, log=log)
        self.surface = AdapterHandlers(
            settings,
            identity=self.identity,
            permission=Authorizer(api, clock=clock),
            values=MetricProvider(
                self.tables, WorkloadCache(api, clock=clock, log=log), clock=clock
            ),
            upstream=upstream,
            figures=metrics,
            registry=self.registry,
            clock=clock,
            calendar=calendar,
            log=log,
        )

    async def run(self, endpoints: Listeners, stop: asyncio.Event) -> None:
        """Serve until `stop` is set. Fails if the front-proxy configuration is unreadable."""
        certificates = endpoints.certificates
        tasks: list[AsyncCallback] = [self.tables.look]
        if self._settings.knows_front_proxy:
            await self.identity.read_front_proxy(certificates)
            tasks.append(partial(self.identity.follow_front_proxy, certificates))
        service = Service(
            routes=self.surface.calls(),
            metrics_routes=self.surface.pages(),
            error_response=status_response,
            tasks=tasks,
            readiness=self.surface.readiness,
            shutdown_delay_s=self._settings.deadlines.leave_s,
            drain_s=self._settings.deadlines.drain_s,
            on_drained=self.tables.close,
        )
        await serve(service, endpoints, stop, log=self._log)
