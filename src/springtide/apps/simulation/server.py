"""Wires the simulation server together.

It is ready once its caches have synced. There is no leader: every replica serves requests. Its
cluster access is limited to watches and TokenReviews.
"""

import asyncio
from functools import partial
from typing import Final, Never

from prometheus_client import CollectorRegistry

from springtide.apps.simulation.access import AccessControl, ReviewToken, SimulationClocks
from springtide.apps.simulation.dispatch import ContextFactory, SimulationQueues
from springtide.apps.simulation.handlers import SessionIdFactory, SimulationHandlers
from springtide.apps.simulation.live_nodes import LiveNodeCache
from springtide.apps.simulation.metrics import SimulationStatusCollector
from springtide.apps.simulation.middleware import SimulationReadiness
from springtide.apps.simulation.profile_informer import ProfileInformer, WatchProfiles
from springtide.apps.simulation.settings import SimulationSettings
from springtide.edge.json_log import Log
from springtide.edge.serving.probes import HealthCheck
from springtide.model.device_profile import DeviceProfile
from springtide.runtime.health import ReadinessChecks
from springtide.runtime.service import AsyncCallback, Listeners, Service, serve

EXPIRY_S: Final = 10.0
"""Interval at which expired sessions are removed."""


class SimulationServer:
    def __init__(
        self,
        make: ContextFactory,
        *,
        settings: SimulationSettings,
        clocks: SimulationClocks,
        make_name: SessionIdFactory,
        log: Log,
        review: ReviewToken | None = None,
        live_nodes: LiveNodeCache | None = None,
    ) -> None:
        self._live_nodes = live_nodes
        self._settings = settings
        self._clocks = clocks
        self._log = log
        self.registry = CollectorRegistry()
        self.ready = asyncio.Event()
        self._readiness = ReadinessChecks(self._checks)
        self._has_profiles = False
        self.queues = SimulationQueues(
            make,
            clocks.clock,
            queued_max=settings.limits.waiting,
            live=None if live_nodes is None else live_nodes.usage,
        )
        self.profile_informer = ProfileInformer(self._set_profiles, log=log)
        self.handlers = SimulationHandlers(
            self.queues,
            limits=settings.limits,
            clocks=clocks,
            new_session_id=make_name,
            readiness=SimulationReadiness(synced=self.ready, checks=self._readiness),
            registry=self.registry,
            log=log,
        )
        self.registry.register(
            SimulationStatusCollector(
                self.queues.sessions,
                in_flight=self.queues.in_flight,
                profiles=lambda: len(self.queues.profiles),
            )
        )
        self._guard = AccessControl(settings.access, clocks, review=review)

    async def run(
        self,
        where: Listeners,
        stop: asyncio.Event,
        *,
        profiles: tuple[DeviceProfile, ...] = (),
        follow: WatchProfiles | None = None,
    ) -> None:
        """Serve until `stop` is set, with fixed `profiles` or those watched by `follow`."""
        load_profiles = (
            partial(self._set_profiles, profiles)
            if follow is None
            else partial(self.profile_informer.run, follow)
        )
        tasks: list[AsyncCallback] = [load_profiles, self._expire]
        if self._live_nodes is not None:
            tasks.append(self._live_nodes.run)
        limits = self._settings.limits
        service = Service(
            routes=self.handlers.routes(),
            metrics_routes=self.handlers.status_routes(),
            guard=self._guard,
            bodies_bytes_max=limits.bodies_bytes,
            tasks=tasks,
            readiness=self._readiness,
            shutdown_delay_s=limits.leave_s,
            drain_s=limits.drain_s,
            start_log_event="simulating",
        )
        try:
            await serve(service, where, stop, log=self._log)
        finally:
            self.queues.shutdown()

    async def _set_profiles(self, profiles: tuple[DeviceProfile, ...]) -> None:
        await self.queues.set_profiles(profiles)
        used = self.queues.profiles
        omitted = sorted(profile.name for profile in profiles if profile not in used)
        self._log("profiles", count=len(used), left_out=omitted)
        self._has_profiles = True
        if self._live_nodes is not None:
            await self._live_nodes.synced.wait()
        self.ready.set()

    def _checks(self) -> tuple[HealthCheck, ...]:
        reason = str(
            self.profile_informer.status.error or "the device profiles have not been read yet"
        )
        return (
            HealthCheck(name="profiles", why="" if self._has_profiles else reason),
            *(() if self._live_nodes is None else self._live_nodes.checks()),
        )

    async def _expire(self) -> Never:
        while True:
            await asyncio.sleep(EXPIRY_S)
            await self.queues.expire(self._clocks.clock.monotonic_s())
