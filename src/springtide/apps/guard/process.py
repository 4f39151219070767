"""The process: serves reviews until told to stop, and lets answers finish.

It is ready without Prometheus: what it does not know keeps replicas from being lowered, and nothing else.
"""

import asyncio
from typing import Final

from prometheus_client import CollectorRegistry

from springtide.apps.adapter import Times
from springtide.apps.adapter.figures import Figures as QueryFigures
from springtide.apps.adapter.tables import Tables
from springtide.apps.adapter.values import Values
from springtide.apps.adapter.workloads import Workloads
from springtide.apps.guard.figures import Figures
from springtide.apps.guard.floors import Floors
from springtide.apps.guard.reviewing import Reviewing
from springtide.apps.guard.settings import Settings
from springtide.apps.guard.surface import REVIEW_BYTES_MAX, Surface
from springtide.edge.kube.transport import Transport
from springtide.edge.lines import Log
from springtide.edge.prometheus import Prometheus
from springtide.edge.serving import RENEWAL_S
from springtide.runtime.service import Listeners, Service, serve

REVIEWS_MAX: Final = 8
"""So many reviews of the largest size are read at once."""


class Process:
    """One guard."""

    def __init__(
        self,
        api: Transport,
        prometheus: Prometheus,
        *,
        settings: Settings,
        times: Times,
        log: Log,
        renewal_s: float = RENEWAL_S,
    ) -> None:
        self._settings = settings
        self._log = log
        self._renewal_s = renewal_s
        self.registry = CollectorRegistry()
        clock = times.clock
        self._tables = Tables(
            prometheus,
            [settings.index.metric],
            clock=clock,
            calendar=times.calendar,
            figures=QueryFigures(self.registry),
            log=log,
        )
        values = Values(self._tables, Workloads(api, clock=clock, log=log), clock=clock)
        self.surface = Surface(
            Reviewing(api, Floors(values, settings), settings, log=log),
            figures=Figures(self.registry),
            registry=self.registry,
            clock=clock,
        )

    async def run(self, endpoints: Listeners, stop: asyncio.Event) -> None:
        """Serve until told to stop."""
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
