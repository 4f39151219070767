"""The guard server.

Readiness does not depend on Prometheus: an unknown floor blocks only scale-downs.
"""

import asyncio
from typing import Final

from prometheus_client import CollectorRegistry

from springtide.edge.json_log import Log
from springtide.edge.kube.transport import ApiTransport
from springtide.edge.serving import RENEWAL_S
from springtide.replicas.apps.adapter import AdapterClocks
from springtide.replicas.apps.adapter.metrics import AdapterMetrics
from springtide.replicas.apps.adapter.provider import MetricProvider
from springtide.replicas.apps.adapter.sample_cache import SampleCache
from springtide.replicas.apps.adapter.workload_cache import WorkloadCache
from springtide.replicas.apps.guard.handlers import REVIEW_BYTES_MAX, GuardHandlers, GuardMetrics
from springtide.replicas.apps.guard.reviewer import FloorReader, ScaleReviewer
from springtide.replicas.apps.guard.settings import GuardSettings
from springtide.replicas.prometheus import PrometheusClient
from springtide.runtime.service import Listeners, Service, serve

REVIEWS_MAX: Final = 8
"""Body memory budget, in reviews of the maximum size."""


class GuardServer:
    def __init__(
        self,
        api: ApiTransport,
        prometheus: PrometheusClient,
        *,
        settings: GuardSettings,
        times: AdapterClocks,
        log: Log,
        renewal_s: float = RENEWAL_S,
    ) -> None:
        self._settings = settings
        self._log = log
        self._renewal_s = renewal_s
        self.registry = CollectorRegistry()
        clock = times.clock
        self._tables = SampleCache(
            prometheus,
            [settings.index.metric],
            clock=clock,
            calendar=times.calendar,
            figures=AdapterMetrics(self.registry),
            log=log,
        )
        values = MetricProvider(self._tables, WorkloadCache(api, clock=clock, log=log), clock=clock)
        self.surface = GuardHandlers(
            ScaleReviewer(api, FloorReader(values, settings), settings, log=log),
            figures=GuardMetrics(self.registry),
            registry=self.registry,
            clock=clock,
        )

    async def run(self, endpoints: Listeners, stop: asyncio.Event) -> None:
        """Serve until `stop` is set."""
        service = Service(
            routes=self.surface.calls(),
            metrics_routes=self.surface.pages(),
            bodies_bytes_max=REVIEWS_MAX * REVIEW_BYTES_MAX,
            readiness=self.surface.readiness,
            certificate_reload_s=self._renewal_s,
            shutdown_delay_s=self._settings.deadlines.leave_s,
            drain_s=self._settings.deadlines.drain_s,
            on_drained=self._tables.close,
        )
        await serve(service, endpoints, stop, log=self._log)
