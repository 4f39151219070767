"""The guard server.

Readiness does not depend on Prometheus: an unknown floor blocks only scale-downs.
"""

import asyncio
from typing import Final

from prometheus_client import CollectorRegistry

from springtide._compat.members import deprecated_aliases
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


@deprecated_aliases(surface="handlers")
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
        self._certificate_reload_s = renewal_s
        self.registry = CollectorRegistry()
        clock = times.clock
        self._samples = SampleCache(
            prometheus,
            [settings.index.metric],
            clock=clock,
            wall_clock=times.calendar,
            metrics=AdapterMetrics(self.registry),
            log=log,
        )
        provider = MetricProvider(
            self._samples, WorkloadCache(api, clock=clock, log=log), clock=clock
        )
        self.handlers = GuardHandlers(
            ScaleReviewer(api, FloorReader(provider, settings), settings, log=log),
            metrics=GuardMetrics(self.registry),
            registry=self.registry,
            clock=clock,
        )

    async def run(self, endpoints: Listeners, stop: asyncio.Event) -> None:
        """Serve until `stop` is set."""
        service = Service(
            routes=self.handlers.routes(),
            metrics_routes=self.handlers.metrics_routes(),
            bodies_bytes_max=REVIEWS_MAX * REVIEW_BYTES_MAX,
            readiness=self.handlers.readiness,
            certificate_reload_s=self._certificate_reload_s,
            shutdown_delay_s=self._settings.deadlines.leave_s,
            drain_s=self._settings.deadlines.drain_s,
            on_drained=self._samples.close,
        )
        await serve(service, endpoints, stop, log=self._log)
