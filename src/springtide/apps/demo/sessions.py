"""A simulated StatefulSet whose replicas hold sessions, under an HPA, while the load falls.

It never scales up, and a run ends with the scale-down. Time advances in seconds on the event loop's
clock, so that real members can run beside it.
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

    Their lengths are exponential. The `lasting_sessions` are open as well, and outlast the run.
    A departing replica moves a session to a peer every `move_s`, or none if that is None.
    `grace_s` is Kubernetes' default.
    """

    busy_interval_s: int = 2
    quiet_interval_s: int = 8
    session_mean_s: int = 180
    lasting_sessions: int = 10
    move_s: int | None = 10
    sessions_per_replica: int = 20
    replicas_min: int = 2
    grace_s: int = 30
    run_s_max: int = 7200


class ReplicaEvent(msgspec.Struct, frozen=True, kw_only=True):
    """A change of a replica, with the sessions that it had then."""

    at_s: int
    replica: str
    change: str
    sessions: int


class SessionOutcome(msgspec.Struct, frozen=True, kw_only=True):
    """`lost` counts the sessions that were cut off, and those that no replica accepted.

    `surplus_seconds` sums the time that replicas above the minimum ran.
    """

    lost: int
    replicas_before: int
    surplus_seconds: int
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
    """The HPA scales on the open sessions, and a deleted pod moves or serves its own until it is killed."""

    hpa_window_s = 300
    """The HPA's stabilization window for a scale-down. This is Kubernetes' default."""

    def __init__(self, scenario: SessionScenario) -> None:
        self.scenario = scenario
        self.replicas: list[Replica] = []
        self._rng = random.Random(0)  # noqa: S311 - every run gets the same users
        self.count = 0
        self._recommendations: deque[int] = deque(maxlen=self.hpa_window_s // PERIOD_S + 1)
        self._now_s = 0
        self._lost = 0
        self._events: list[ReplicaEvent] = []

    async def run(self) -> SessionOutcome:
        self._begin_at_peak()
        self.count = replicas_before = len(self.replicas)
        self._recommendations.append(self.count)
        await self.start()
        surplus_seconds = 0
        while surplus := len(self.replicas) - self.scenario.replicas_min:
            assert self._now_s < self.scenario.run_s_max, "the scale-down does not end"
            await asyncio.sleep(1)
            self._now_s += 1
            surplus_seconds += surplus
            self._serve()
            self._move_sessions()
            self.run_hpa()
            await self._scale_down(self.count)
        outcome = SessionOutcome(
            lost=self._lost,
            replicas_before=replicas_before,
            surplus_seconds=surplus_seconds,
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

    def run_hpa(self) -> None:
        if self._now_s % PERIOD_S == 0:
            self._recommendations.append(self._count_for(self.open_sessions))
            self.count = min(self.count, max(self._recommendations))

    # The users and Kubernetes

    def _count_for(self, sessions: int) -> int:
        count = suggest(Decimal(sessions), self.scenario.sessions_per_replica)
        return max(count, self.scenario.replicas_min)

    def _draw_end_s(self, start_s: int) -> int:
        return start_s + math.ceil(self._rng.expovariate(1 / self.scenario.session_mean_s))

    def _begin_at_peak(self) -> None:
        starts_s = range(-_PEAK_S, 0, self.scenario.busy_interval_s)
        ends_s = [end_s for end_s in map(self._draw_end_s, starts_s) if end_s > 0]
        ends_s += [self.scenario.run_s_max + 1] * self.scenario.lasting_sessions
        count = self._count_for(len(ends_s))
        for ordinal in range(count):
            self.replicas.append(Replica(ordinal=ordinal, session_ends_s=ends_s[ordinal::count]))

    def _serve(self) -> None:
        for replica in self.replicas:
            replica.session_ends_s = [at_s for at_s in replica.session_ends_s if at_s > self._now_s]
        if self._now_s % self.scenario.quiet_interval_s:
            return
        end_s = self._draw_end_s(self._now_s)
        if receiver := self._least_loaded():
            receiver.session_ends_s.append(end_s)
        else:
            self._lost += 1

    def _move_sessions(self) -> None:
        if self.scenario.move_s is None or self._now_s % self.scenario.move_s:
            return
        for replica in self.replicas:
            if self.accepts_sessions(replica) or not replica.session_ends_s:
                continue
            if receiver := self._least_loaded():
                # The oldest goes first. A server does not know which will last.
                receiver.session_ends_s.append(replica.session_ends_s.pop(0))

    def _least_loaded(self) -> Replica | None:
        accepting = [replica for replica in self.replicas if self.accepts_sessions(replica)]
        return min(accepting, key=lambda replica: len(replica.session_ends_s), default=None)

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
