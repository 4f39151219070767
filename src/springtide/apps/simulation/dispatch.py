"""The service in its lanes: filter calls, sessions and estimates, each on a thread of its own.

Each lane has rules of its own, because what they remember belongs to one thread. New profiles are put into
the queue of every lane, so that none of them changes in the middle of a call; sessions that are open keep
to what they were opened with.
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
"""Sets up what a lane goes by."""


def context_factory(
    config: DeviceConfig | None,
    policies: PlacementPolicies,
    *,
    node_selector: Mapping[str, str],
    bounds: SimulationBounds,
) -> ContextFactory:
    """Return what makes rules from profiles; rules that cannot be raise InvalidConfig when made."""
    return lambda profiles: build_context(
        config, policies, profiles=profiles, node_selector=node_selector, bounds=bounds
    )


class _QueuedService:
    """A lane with the service that belongs to it."""

    def __init__(self, name: str, make: ContextFactory, clock: Clock, waiting_max: int) -> None:
        self.lane = WorkQueue(name, waiting_max=waiting_max)
        self.service = SimulationService(make(()), clock)

    async def learn(self, make: ContextFactory, profiles: tuple[DeviceProfile, ...]) -> None:
        """Go by these profiles from the next call on."""

        def learnt() -> None:
            self.service.rules = make(profiles)

        await self.lane.run(learnt, is_own=True)


class SimulationQueues:
    """The three lanes."""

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
        """Answer a filter call."""
        service = self._filter.service

        def answered() -> ServiceResponse:
            answer = service.filter(body, keeps_dynamic=keeps_dynamic, live=self._live)
            return ServiceResponse(body=answer.body, outcome=answer.outcome, tally=answer.tally)

        return await self._filter.lane.run(answered)

    async def session(
        self, work: Callable[[SimulationService], ServiceResponse]
    ) -> ServiceResponse:
        """Answer a call about sessions."""
        service = self._sessions.service
        return await self._sessions.lane.run(lambda: work(service))

    async def estimate(self, body: Buffer) -> ServiceResponse:
        """Answer an estimate."""
        service = self._estimate.service
        return await self._estimate.lane.run(lambda: service.estimate(body))

    async def learn(self, profiles: tuple[DeviceProfile, ...]) -> None:
        """Go by these profiles."""
        async with asyncio.TaskGroup() as group:
            for each in self._all:
                group.create_task(each.learn(self._make, profiles))
        self.profiles = self._sessions.service.rules.profiles

    async def expire(self, now_s: float) -> None:
        """End the sessions whose lease has run out, though nobody asks for any."""
        await self._sessions.lane.run(lambda: self.sessions.expire(now_s), is_own=True)

    def lane(self, name: str) -> WorkQueue:
        """Return a lane by its name."""
        return next(each.lane for each in self._all if each.lane.name == name)

    def waiting(self) -> dict[str, int]:
        """Return how many calls are under way in each lane."""
        return {each.lane.name: each.lane.under_way for each in self._all}

    def end(self) -> None:
        """Begin nothing more."""
        for each in self._all:
            each.lane.end()

    @property
    def _all(self) -> tuple[_QueuedService, ...]:
        return self._filter, self._sessions, self._estimate
