"""A simulated StatefulSet whose replicas hold sessions, under an HPA, while the load falls.

It never scales up. Time advances in seconds on the event loop's clock, so that real members can
run beside it.
"""

import asyncio
import math
import random
from collections import deque
from decimal import Decimal
from typing import Final

import msgspec

from springtide.replicas.apps.manifests.hpa import PERIOD_S
from springtide.replicas.engine.suggestions import suggest

SERVICE: Final = "chat"
_PEAK_S: Final = 3600


class SessionScenario(msgspec.Struct, frozen=True, kw_only=True):
    """Sessions arrive every `busy_interval_s` until the run begins, and then every `quiet_interval_s`.

    Their lengths are exponential, so a few are very long. `grace_s` is Kubernetes' default.
    """

    busy_interval_s: int = 2
    quiet_interval_s: int = 8
    session_mean_s: int = 180
    sessions_per_replica: int = 20
    replicas_min: int = 2
    grace_s: int = 30
    run_s: int = 1800


class ReplicaEvent(msgspec.Struct, frozen=True, kw_only=True):
    """A change of a replica, with the sessions that it had then."""

    at_s: int
    replica: str
    change: str
    sessions: int


class SessionOutcome(msgspec.Struct, frozen=True, kw_only=True):
    """`lost` counts the sessions that were cut off, and those that no replica accepted."""

    sessions: int
    lost: int
    replicas_before: int
    replicas_after: int
    replica_seconds: int
    events: tuple[ReplicaEvent, ...]


class Replica(msgspec.Struct, kw_only=True):
    """A pod. `session_ends_s` has the time at which each of its open sessions will end."""

    ordinal: int
    session_ends_s: list[int] = []
    killed_at_s: int | None = None

    @property
    def name(self) -> str:
        return f"{SERVICE}-{self.ordinal}"


class PlainService:
    """The HPA scales on the open sessions, and a deleted pod serves its own until it is killed."""

    hpa_window_s = 300
    """The HPA's stabilization window for a scale-down. This is Kubernetes' default."""

    def __init__(self, scenario: SessionScenario) -> None:
        self.scenario = scenario
        self.replicas: list[Replica] = []
        self._rng = random.Random(0)  # noqa: S311 - every run gets the same users
        self._now_s = 0
        self._sessions = 0
        self._lost = 0
        self._events: list[ReplicaEvent] = []

    async def run(self) -> SessionOutcome:
        self._begin_at_peak()
        await self.start()
        count = replicas_before = len(self.replicas)
        recommendations = deque([count], maxlen=self.hpa_window_s // PERIOD_S + 1)
        replica_seconds = 0
        while self._now_s < self.scenario.run_s:
            await asyncio.sleep(1)
            self._now_s += 1
            replica_seconds += len(self.replicas)
            self._serve()
            if self._now_s % PERIOD_S == 0:
                recommendations.append(self.recommend())
                count = min(count, max(recommendations))
            await self._scale_down(count)
        outcome = SessionOutcome(
            sessions=self._sessions,
            lost=self._lost,
            replicas_before=replicas_before,
            replicas_after=len(self.replicas),
            replica_seconds=replica_seconds,
            events=tuple(self._events),
        )
        for replica in self.replicas:
            await self.stop(replica)
        return outcome

    @property
    def open_sessions(self) -> int:
        return sum(len(replica.session_ends_s) for replica in self.replicas)

    def record(self, replica: Replica, change: str) -> None:
        sessions = len(replica.session_ends_s)
        self._events.append(
            ReplicaEvent(at_s=self._now_s, replica=replica.name, change=change, sessions=sessions)
        )

    # What a member changes

    async def start(self) -> None:
        """Return once the first replicas serve."""

    async def stop(self, replica: Replica) -> None:
        """End a replica's processes."""

    def accepts_sessions(self, replica: Replica) -> bool:
        return replica.killed_at_s is None

    def recommend(self) -> int:
        """Return the count that the HPA's metrics ask for."""
        return self._count_for(self.open_sessions)

    # The users and Kubernetes

    def _count_for(self, sessions: int) -> int:
        count = suggest(Decimal(sessions), self.scenario.sessions_per_replica)
        return max(count, self.scenario.replicas_min)

    def _draw_end_s(self, start_s: int) -> int:
        return start_s + math.ceil(self._rng.expovariate(1 / self.scenario.session_mean_s))

    def _begin_at_peak(self) -> None:
        starts_s = range(-_PEAK_S, 0, self.scenario.busy_interval_s)
        ends_s = [end_s for end_s in map(self._draw_end_s, starts_s) if end_s > 0]
        count = self._count_for(len(ends_s))
        for ordinal in range(count):
            self.replicas.append(Replica(ordinal=ordinal, session_ends_s=ends_s[ordinal::count]))
        self._sessions = len(ends_s)

    def _serve(self) -> None:
        for replica in self.replicas:
            replica.session_ends_s = [at_s for at_s in replica.session_ends_s if at_s > self._now_s]
        if self._now_s % self.scenario.quiet_interval_s:
            return
        self._sessions += 1
        end_s = self._draw_end_s(self._now_s)
        accepting = [replica for replica in self.replicas if self.accepts_sessions(replica)]
        if not accepting:
            self._lost += 1
            return
        least_loaded = min(accepting, key=lambda replica: len(replica.session_ends_s))
        least_loaded.session_ends_s.append(end_s)

    async def _scale_down(self, count: int) -> None:
        """Delete the pods above the count together, as `podManagementPolicy: Parallel` does."""
        for replica in [replica for replica in self.replicas if replica.ordinal >= count]:
            if replica.killed_at_s is None:
                replica.killed_at_s = self._now_s + self.scenario.grace_s
                self.record(replica, "is deleted")
            if replica.session_ends_s:
                if self._now_s < replica.killed_at_s:
                    continue
                self._lost += len(replica.session_ends_s)
                self.record(replica, "is killed")
            self.replicas.remove(replica)
            await self.stop(replica)
