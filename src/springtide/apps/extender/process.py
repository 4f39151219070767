"""The process: what follows the cluster, who leads, who is answered, and how it all ends.

It begins to listen at once, and answers once the cluster is known. At the end it takes no new questions,
finishes those it has, has everything written that was decided, and lets another one lead.
"""

import asyncio
from contextlib import suppress

import msgspec
from prometheus_client import CollectorRegistry

from springtide.apps.extender.explaining import Explaining
from springtide.apps.extender.figures import Figures
from springtide.apps.extender.following import Following
from springtide.apps.extender.leading import Candidacy, Watchdog, create_elector
from springtide.apps.extender.performing import Pace, Performer
from springtide.apps.extender.roles import Roles
from springtide.apps.extender.scheduling import Scheduling, Waits
from springtide.apps.extender.settings import Settings
from springtide.apps.extender.standing import Standing
from springtide.apps.extender.surface import Surface
from springtide.apps.profiles.controller import Controller
from springtide.apps.profiles.figures import Figures as ProfileFigures
from springtide.base.clock import Calendar, Clock
from springtide.edge.cluster import Cluster, Scope
from springtide.edge.lines import Log
from springtide.edge.serving import Guard, everybody, peers_alone
from springtide.engine.live import Live
from springtide.runtime.service import AsyncCallback, Listeners, Service, serve


class Times(msgspec.Struct, frozen=True):
    """What tells the time."""

    clock: Clock
    calendar: Calendar


class Process:
    """One extender."""

    def __init__(
        self,
        cluster: Cluster,
        live: Live,
        *,
        settings: Settings,
        times: Times,
        log: Log,
        candidacy: Candidacy | None = None,
        watchdog: Watchdog | None = None,
        guard: Guard | None = None,
    ) -> None:
        self._settings = settings
        self._log = log
        self._cluster = cluster
        self.registry = CollectorRegistry()
        deadlines, sizes = settings.deadlines, settings.sizes
        self.performer = Performer(
            cluster,
            times.calendar,
            pace=Pace(
                request_s=deadlines.request_s,
                requests_max=sizes.requests,
                commands_max=sizes.commands,
            ),
            component=settings.component,
            log=log,
        )
        self.scheduling = Scheduling(
            live,
            self.performer,
            clock=times.clock,
            calendar=times.calendar,
            waits=Waits(ready_s=deadlines.ready_s, bind_s=deadlines.bind_s),
            figures=Figures(self.registry),
            log=log,
        )
        self.following = Following(cluster, self.scheduling, clock=times.clock, log=log)
        self._leading = create_elector(
            cluster,
            candidacy,
            on_change=self.scheduling.lead,
            clock=times.clock,
            calendar=times.calendar,
            watchdog=watchdog,
            log=log,
        )
        self.scheduling.holds = self._leading.is_leader
        self.registry.register(
            Standing(self.scheduling, self.performer, self.following, times.clock)
        )
        self.surface = Surface(
            self.scheduling,
            self.following,
            explaining=Explaining(
                self.scheduling, self.following, choosing=settings.choosing, log=log
            ),
            settings=settings,
            registry=self.registry,
            log=log,
        )
        self._guard = guard or (peers_alone if settings.needs_client_certificate else everybody)
        self.profiles = self._profiles(times) if settings.keeps_profiles else None

    def _profiles(self, times: Times) -> Controller:
        """Return what holds nodes against their device profiles while this process leads."""
        scheduling, settings = self.scheduling, self._settings
        controller = Controller(
            self._cluster,
            scheduling.live.families,
            calendar=times.calendar,
            component=settings.component,
            request_s=settings.deadlines.request_s,
            log=self._log,
        )
        controller.may_act = lambda: (
            scheduling.ready.is_set()
            and scheduling.is_leading
            and scheduling.holds()
            and not scheduling.is_stopping
        )
        self.following.onlookers.append(controller)
        self.registry.register(ProfileFigures(controller))
        return controller

    async def run(self, endpoints: Listeners, stop: asyncio.Event) -> None:
        """Serve until told to stop."""
        settings = self._settings
        service = Service(
            routes=self.surface.calls(),
            metrics_routes=self.surface.pages(),
            guard=self._guard,
            bodies_bytes_max=settings.sizes.bodies_bytes,
            tasks=self._tasks(),
            readiness=self.surface.readiness,
            shutdown_delay_s=settings.deadlines.leave_s,
            drain_s=settings.deadlines.drain_s,
            before_drain=self._stop_scheduling,
            on_drained=self._flush_and_release,
            stop_log_fields=lambda: {
                "binds": self.scheduling.binds,
                "commands": self.performer.waiting,
            },
        )
        async with self.performer:
            await serve(service, endpoints, stop, log=self._log)

    def _tasks(self) -> list[AsyncCallback]:
        work: list[AsyncCallback] = [self.following.run, self._leading.run]
        if self.profiles is not None:
            work.append(self.profiles.run)
        settings = self._settings
        if settings.pod_name and settings.pod_namespace:
            scope = Scope(namespace=settings.pod_namespace, labels=settings.replica_labels)
            roles = Roles(
                self._cluster,
                self.scheduling,
                self.performer,
                own=settings.pod_name,
                scope=scope,
                log=self._log,
            )
            work.append(roles.run)
        return work

    async def _stop_scheduling(self) -> None:
        self.scheduling.is_stopping = True

    async def _flush_and_release(self) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(self._settings.deadlines.drain_s):
                await self.performer.idle()
        await self._leading.release()
