"""Dispatches filter, session and estimate requests to separate work queues.

Each queue has its own `SimulationContext`, because the caches are not thread-safe. Profile updates
go through the queues, so they never apply in the middle of a request. Open sessions keep their
original profiles.
"""

import asyncio
from collections.abc import Callable, Mapping
from typing import TypeVar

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

T = TypeVar("T")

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

    def __init__(self, name: str, make: ContextFactory, clock: Clock, waiting_max: int) -> None:
        self.lane = WorkQueue(name, waiting_max=waiting_max)
        self.service = SimulationService(make(()), clock)

    async def learn(self, make: ContextFactory, profiles: tuple[DeviceProfile, ...]) -> None:
        """Use these profiles for subsequent requests."""

        def learnt() -> None:
            self.service.rules = make(profiles)

        await self.lane.run(learnt, is_own=True)


class SimulationQueues:
    """The filter, session and estimate queues."""

    def __init__(
        self, make: ContextFactory, clock: Clock, *, waiting_max: int, live: LiveUsage | None = None
    ) -> None:
        self._live = live
        self._make = make
        self._filter = _QueuedService("filter", make, clock, waiting_max)
        self._sessions = _QueuedService("sessions", make, clock, waiting_max)
        self._estimate = _QueuedService("estimate", make, clock, waiting_max)
        self.profiles: tuple[DeviceProfile, ...] = ()
        self.sessions = self._sessions.service.sessions

    async def filter(self, body: Buffer, *, keeps_dynamic: bool) -> ServiceResponse:
        service = self._filter.service

        def answered() -> ServiceResponse:
            result = service.filter(body, keeps_dynamic=keeps_dynamic, live=self._live)
            return ServiceResponse(body=result.body, outcome=result.outcome, tally=result.tally)

        return await self._filter.lane.run(answered)

    async def session(
        self, work: Callable[[SimulationService], ServiceResponse]
    ) -> ServiceResponse:
        service = self._sessions.service
        return await self._sessions.lane.run(lambda: work(service))

    async def estimate(self, body: Buffer) -> ServiceResponse:
        service = self._estimate.service
        return await self._estimate.lane.run(lambda: service.estimate(body))

    async def learn(self, profiles: tuple[DeviceProfile, ...]) -> None:
        """Update the profiles in every queue."""
        async with asyncio.TaskGroup() as group:
            for each in self._all:
                group.create_task(each.learn(self._make, profiles))
        self.profiles = self._sessions.service.rules.profiles

    async def expire(self, now_s: float) -> None:
        """Remove expired sessions, even if no request arrives."""
        await self._sessions.lane.run(lambda: self.sessions.expire(now_s), is_own=True)

    def lane(self, name: str) -> WorkQueue:
        """Return a queue by name."""
        return next(each.lane for each in self._all if each.lane.name == name)

    def waiting(self) -> dict[str, int]:
        """Return the number of queued and running requests per queue."""
        return {each.lane.name: each.lane.under_way for each in self._all}

    def end(self) -> None:
        """Shut down all queues."""
        for each in self._all:
            each.lane.end()

    @property
    def _all(self) -> tuple[_QueuedService, ...]:
        return self._filter, self._sessions, self._estimate
