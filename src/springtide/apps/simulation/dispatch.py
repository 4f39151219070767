"""Dispatches filter, session and estimate requests to separate work queues.

Each queue has its own `SimulationContext`, because the caches are not thread-safe. Profile updates
go through the queues, so they never apply in the middle of a request. Open sessions keep their
original profiles.
"""

import asyncio
from collections.abc import Callable, Mapping

from springtide.apps.simulation.sessions import (
    ServiceResponse,
    SimulationContext,
    SimulationService,
    build_context,
)
from springtide.apps.simulation.work_queues import WorkQueue
from springtide.base.clock import Clock
from springtide.engine.simulation.bounds import SimulationBounds
from springtide.engine.simulation.stateless import LiveUsage
from springtide.model.device_profile import DeviceProfile
from springtide.state.registry import DeviceConfig, PlacementPolicies
from springtide.wire.extender.json_scanner import Buffer

ContextFactory = Callable[[tuple[DeviceProfile, ...]], SimulationContext]


def context_factory(
    config: DeviceConfig | None,
    policies: PlacementPolicies,
    *,
    node_selector: Mapping[str, str],
    bounds: SimulationBounds,
) -> ContextFactory:
    """Return a factory of contexts. The configuration is validated when it is called."""
    return lambda profiles: build_context(
        config, policies, profiles=profiles, node_selector=node_selector, bounds=bounds
    )


class _QueuedService:
    """A work queue and its service instance."""

    def __init__(
        self, name: str, new_context: ContextFactory, clock: Clock, queued_max: int
    ) -> None:
        self.queue = WorkQueue(name, queued_max=queued_max)
        self.service = SimulationService(new_context(()), clock)

    async def set_profiles(
        self, new_context: ContextFactory, profiles: tuple[DeviceProfile, ...]
    ) -> None:
        """Use these profiles for subsequent requests."""

        def replace_context() -> None:
            self.service.context = new_context(profiles)

        await self.queue.run(replace_context, is_internal=True)


class SimulationQueues:
    """The filter, session and estimate queues."""

    def __init__(
        self,
        new_context: ContextFactory,
        clock: Clock,
        *,
        queued_max: int,
        live: LiveUsage | None = None,
    ) -> None:
        self._live = live
        self._new_context = new_context
        self._filter = _QueuedService("filter", new_context, clock, queued_max)
        self._sessions = _QueuedService("sessions", new_context, clock, queued_max)
        self._estimate = _QueuedService("estimate", new_context, clock, queued_max)
        self.profiles: tuple[DeviceProfile, ...] = ()
        self.sessions = self._sessions.service.sessions

    async def filter(self, body: Buffer, *, keeps_dynamic: bool) -> ServiceResponse:
        service = self._filter.service

        def run_filter() -> ServiceResponse:
            result = service.filter(body, keeps_dynamic=keeps_dynamic, live=self._live)
            return ServiceResponse(body=result.body, outcome=result.outcome, tally=result.tally)

        return await self._filter.queue.run(run_filter)

    async def session(
        self, work: Callable[[SimulationService], ServiceResponse]
    ) -> ServiceResponse:
        service = self._sessions.service
        return await self._sessions.queue.run(lambda: work(service))

    async def estimate(self, body: Buffer) -> ServiceResponse:
        service = self._estimate.service
        return await self._estimate.queue.run(lambda: service.estimate(body))

    async def set_profiles(self, profiles: tuple[DeviceProfile, ...]) -> None:
        """Update the profiles in every queue."""
        async with asyncio.TaskGroup() as group:
            for service in self._all:
                group.create_task(service.set_profiles(self._new_context, profiles))
        self.profiles = self._sessions.service.context.profiles

    async def expire(self, now_s: float) -> None:
        """Remove expired sessions, even if no request arrives."""
        await self._sessions.queue.run(lambda: self.sessions.expire(now_s), is_internal=True)

    def queue(self, name: str) -> WorkQueue:
        """Return a queue by name."""
        return next(service.queue for service in self._all if service.queue.name == name)

    def in_flight(self) -> dict[str, int]:
        """Return the number of queued and running requests per queue."""
        return {service.queue.name: service.queue.in_flight for service in self._all}

    def shutdown(self) -> None:
        """Shut down all queues."""
        for service in self._all:
            service.queue.shutdown()

    @property
    def _all(self) -> tuple[_QueuedService, ...]:
        return self._filter, self._sessions, self._estimate
