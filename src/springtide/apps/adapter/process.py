"""The process: who may call is known before anybody is let in, and the end lets answers finish.

It is ready without Prometheus: a server that is up and refuses single metrics does less harm to a cluster
than one that is not there.
"""

import asyncio
from functools import partial

import msgspec
from prometheus_client import CollectorRegistry

from springtide.apps.adapter.figures import Figures
from springtide.apps.adapter.identity import Identity
from springtide.apps.adapter.permission import Permission
from springtide.apps.adapter.settings import Settings
from springtide.apps.adapter.surface import Surface, in_status
from springtide.apps.adapter.tables import Tables
from springtide.apps.adapter.upstream import Upstream
from springtide.apps.adapter.values import Values
from springtide.apps.adapter.workloads import Workloads
from springtide.base.clock import Calendar, Clock
from springtide.edge.kube.transport import Transport
from springtide.edge.lines import Log
from springtide.edge.prometheus import Prometheus
from springtide.runtime.service import AsyncCallback, Listeners, Service, serve


class Times(msgspec.Struct, frozen=True):
    """What tells the time."""

    clock: Clock
    calendar: Calendar


class Process:
    """One adapter."""

    def __init__(
        self,
        api: Transport,
        prometheus: Prometheus,
        *,
        settings: Settings,
        times: Times,
        log: Log,
        upstream: Upstream | None = None,
    ) -> None:
        self._settings = settings
        self._log = log
        self.registry = CollectorRegistry()
        figures = Figures(self.registry)
        clock, calendar = times.clock, times.calendar
        self.tables = Tables(
            prometheus,
            [each.metric for each in settings.served],
            clock=clock,
            calendar=calendar,
            figures=figures,
            log=log,
        )
        self.identity = Identity(api, clock=clock, log=log)
        self.surface = Surface(
            settings,
            identity=self.identity,
            permission=Permission(api, clock=clock),
            values=Values(self.tables, Workloads(api, clock=clock, log=log), clock=clock),
            upstream=upstream,
            figures=figures,
            registry=self.registry,
            clock=clock,
            calendar=calendar,
            log=log,
        )

    async def run(self, endpoints: Listeners, stop: asyncio.Event) -> None:
        """Serve until told to stop; raises ClusterFault if it cannot be known who may call."""
        certificates = endpoints.certificates
        tasks: list[AsyncCallback] = [self.tables.look]
        if self._settings.knows_front_proxy:
            await self.identity.read_front_proxy(certificates)
            tasks.append(partial(self.identity.follow_front_proxy, certificates))
        service = Service(
            routes=self.surface.calls(),
            metrics_routes=self.surface.pages(),
            error_response=in_status,
            tasks=tasks,
            readiness=self.surface.readiness,
            shutdown_delay_s=self._settings.deadlines.leave_s,
            drain_s=self._settings.deadlines.drain_s,
            on_drained=self.tables.close,
        )
        await serve(service, endpoints, stop, log=self._log)
