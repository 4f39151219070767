"""Wires the extender together: informers, leader election, handlers and shutdown.

It listens immediately and schedules once the caches have synced. At shutdown it finishes in-flight
requests, flushes pending writes and releases leadership.
"""

import asyncio
from contextlib import suppress

import msgspec
from prometheus_client import CollectorRegistry

from springtide.apps.extender.api_writer import ApiWriter, WriterLimits
from springtide.apps.extender.driver import DriverTimeouts, SchedulerDriver
from springtide.apps.extender.handlers import ExtenderHandlers
from springtide.apps.extender.informers import ExtenderInformers
from springtide.apps.extender.metrics import ExtenderMetrics
from springtide.apps.extender.role_labels import RoleLabeler
from springtide.apps.extender.settings import ExtenderSettings
from springtide.apps.extender.status_metrics import ExtenderStatusCollector
from springtide.apps.extender.update_guard import Authorize, UpdateGuard
from springtide.apps.extender.why_handler import WhyHandler
from springtide.apps.profiles.controller import ProfileController
from springtide.apps.profiles.metrics import ProfileCollector
from springtide.base.clock import Clock, WallClock
from springtide.edge.cluster import WatchScope
from springtide.edge.cluster.port import SchedulerCluster
from springtide.edge.json_log import Log
from springtide.edge.serving import RequestGuard, allow_all, require_client_cert
from springtide.engine.extender import DeviceScheduler
from springtide.runtime.leader_election import LeaderElectionConfig, Watchdog, create_elector
from springtide.runtime.service import AsyncCallback, Listeners, Service, serve


class ExtenderClocks(msgspec.Struct, frozen=True):
    clock: Clock
    wall_clock: WallClock


class ExtenderServer:
    def __init__(
        self,
        cluster: SchedulerCluster,
        live: DeviceScheduler,
        *,
        settings: ExtenderSettings,
        clocks: ExtenderClocks,
        log: Log,
        candidacy: LeaderElectionConfig | None = None,
        watchdog: Watchdog | None = None,
        guard: RequestGuard | None = None,
        authorize: Authorize | None = None,
    ) -> None:
        self._settings = settings
        self._log = log
        self._cluster = cluster
        self.registry = CollectorRegistry()
        deadlines, sizes = settings.deadlines, settings.sizes
        self.writer = ApiWriter(
            cluster,
            clocks.wall_clock,
            limits=WriterLimits(
                request_s=deadlines.request_s,
                requests_max=sizes.requests,
                commands_max=sizes.commands,
            ),
            component=settings.component,
            log=log,
        )
        self.driver = SchedulerDriver(
            live,
            self.writer,
            clock=clocks.clock,
            wall_clock=clocks.wall_clock,
            timeouts=DriverTimeouts(ready_s=deadlines.ready_s, bind_s=deadlines.bind_s),
            metrics=ExtenderMetrics(self.registry),
            log=log,
        )
        self.informers = ExtenderInformers(cluster, self.driver, clock=clocks.clock, log=log)
        self._elector = create_elector(
            cluster,
            candidacy,
            on_change=self.driver.set_leading,
            clock=clocks.clock,
            wall_clock=clocks.wall_clock,
            watchdog=watchdog,
            log=log,
        )
        self.driver.holds_lease = self.writer.holds_lease = self._elector.is_leader
        self.registry.register(
            ExtenderStatusCollector(self.driver, self.writer, self.informers, clocks.clock)
        )
        self.handlers = ExtenderHandlers(
            self.driver,
            self.informers,
            why_handler=WhyHandler(
                self.driver, self.informers, placement=settings.choosing, log=log
            ),
            settings=settings,
            registry=self.registry,
            log=log,
            update_guard=UpdateGuard(live.families.values(), authorize) if authorize else None,
        )
        self._guard = guard or (
            require_client_cert if settings.needs_client_certificate else allow_all
        )
        self.profiles = self._create_profile_controller(clocks) if settings.keeps_profiles else None

    def _create_profile_controller(self, clocks: ExtenderClocks) -> ProfileController:
        """Create the DeviceProfile controller, which writes only while this replica leads."""
        driver, settings = self.driver, self._settings
        controller = ProfileController(
            self._cluster,
            driver.scheduler.families,
            wall_clock=clocks.wall_clock,
            component=settings.component,
            request_timeout_s=settings.deadlines.request_s,
            log=self._log,
        )
        controller.may_act = lambda: (
            driver.ready.is_set()
            and driver.is_leading
            and driver.holds_lease()
            and not driver.is_stopping
        )
        self.informers.node_listeners.append(controller)
        self.registry.register(ProfileCollector(controller))
        return controller

    async def run(self, endpoints: Listeners, stop: asyncio.Event) -> None:
        """Serve until `stop` is set."""
        settings = self._settings
        service = Service(
            routes=self.handlers.cluster_routes(),
            private_routes=self.handlers.scheduler_routes(),
            metrics_routes=self.handlers.metrics_routes(),
            guard=self._guard,
            bodies_bytes_max=settings.sizes.bodies_bytes,
            tasks=self._tasks(),
            readiness=self.handlers.readiness,
            shutdown_delay_s=settings.deadlines.leave_s,
            drain_s=settings.deadlines.drain_s,
            before_drain=self._stop_scheduling,
            on_drained=self._flush_and_release,
            stop_log_fields=lambda: {
                "binds": self.driver.binds,
                "commands": self.writer.pending,
            },
        )
        async with self.writer:
            await serve(service, endpoints, stop, log=self._log)

    def _tasks(self) -> list[AsyncCallback]:
        tasks: list[AsyncCallback] = [self.informers.run, self._elector.run]
        if self.profiles is not None:
            tasks.append(self.profiles.run)
        settings = self._settings
        if settings.pod_name and settings.pod_namespace:
            scope = WatchScope(namespace=settings.pod_namespace, labels=settings.replica_labels)
            roles = RoleLabeler(
                self._cluster,
                self.driver,
                self.writer,
                pod_name=settings.pod_name,
                scope=scope,
                log=self._log,
            )
            tasks.append(roles.run)
        return tasks

    async def _stop_scheduling(self) -> None:
        self.driver.is_stopping = True

    async def _flush_and_release(self) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(self._settings.deadlines.drain_s):
                await self.writer.wait_idle()
        await self._elector.release()
