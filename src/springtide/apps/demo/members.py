"""The simulated service with a real member in each replica, and stand-ins for its store and Prometheus."""

import asyncio
from decimal import Decimal
from functools import partial
from typing import Final

from springtide.apps.demo.sessions import SERVICE, PlainService, Replica, SessionScenario
from springtide.replicas.apps.manifests.options import ScaleDownBehavior
from springtide.replicas.engine.queries import AGE_ROW, COUNT_ROW, ROW_LABEL, VALUE_ROW
from springtide.replicas.member.context import Identity
from springtide.replicas.member.controller import ReplicaController
from springtide.replicas.member.events import ReadyChanged, TargetChanged
from springtide.replicas.model.limits import ReplicaLimits, RoundSchedule
from springtide.replicas.model.policy import Aggregation, AggregationOperator, MetricPolicy
from springtide.replicas.model.query_result import (
    QueryResult,
    QuerySucceeded,
    TimedSample,
    TimeSeries,
)
from springtide.replicas.model.settings import PullSettings, ReplicaSettings, WindowSettings
from springtide.replicas.model.workload import WorkloadIdentity
from springtide.replicas.store.memory import MemoryStore
from springtide.replicas.store.memory_backend import MemoryBackend
from springtide.runtime.virtual_time import LoopClock

_EPOCH_S: Final = 1_800_000_000
_START_S_MAX: Final = 600


class ProtectedService(PlainService):
    """The HPA scales on what the members export, and only Target members get new sessions."""

    hpa_window_s = ScaleDownBehavior().window_s
    """As in the HPA that `replicas manifest` writes. The members have their own delays."""

    def __init__(self, scenario: SessionScenario) -> None:
        super().__init__(scenario)
        self._clock = _Clock()
        self._backend = MemoryBackend(self._clock)
        self._members: dict[str, ReplicaController] = {}

    async def start(self) -> None:
        for replica in self.replicas:
            member = self._members[replica.name] = self._new_member(replica)
            member.set_ready_check(lambda: True)
            member.set_stateful_check(partial(self.holds_state, replica))
            await member.start()
        async with asyncio.timeout(_START_S_MAX):
            while not all(map(self.accepts_sessions, self.replicas)):  # noqa: ASYNC110 - no event says both
                await asyncio.sleep(1)
        for replica in self.replicas:
            member = self._members[replica.name]
            member.subscribe("target_changed", partial(self._on_target, replica))
            member.subscribe("ready_changed", partial(self._on_ready, replica))

    async def stop(self, replica: Replica) -> None:
        await self._members.pop(replica.name).close()

    def holds_state(self, replica: Replica) -> bool:
        return bool(replica.session_ends_s)

    def accepts_sessions(self, replica: Replica) -> bool:
        member = self._members[replica.name]
        return super().accepts_sessions(replica) and member.is_target() and member.is_ready()

    def recommend(self) -> int:
        snapshots = [member.snapshot() for member in self._members.values()]
        counts = [snapshot.expected for snapshot in snapshots if snapshot.expected is not None]
        floor = max(snapshot.stateful_index or 0 for snapshot in snapshots)
        # An HPA does not scale down while one of its metrics is missing.
        return max(floor, max(counts, default=len(self.replicas)))

    def _new_member(self, replica: Replica) -> ReplicaController:
        return ReplicaController(
            _settings(self.scenario, replicas_max=len(self.replicas)),
            Identity(name=replica.name, index=replica.ordinal + 1, service=SERVICE),
            store=MemoryStore(self._backend, replicas=lambda: len(self.replicas)),
            clock=self._clock,
            calendar=self._clock,
            log=_discard_log,
            metrics=_Prometheus(self, self._clock),
            drawn_permille=lambda: 0,
        )

    def _on_target(self, replica: Replica, event: TargetChanged) -> None:
        change = "accepts sessions again" if event.is_target else "stops accepting sessions"
        self.record(replica, change)

    def _on_ready(self, replica: Replica, event: ReadyChanged) -> None:
        self.record(replica, "serves again" if event.is_ready else "may be deleted")


class _Clock(LoopClock):
    def unix_s(self) -> float:
        return _EPOCH_S + self.monotonic_s()


class _Prometheus:
    """Answers the leader's only query with the open sessions, as just scraped from all replicas."""

    def __init__(self, service: PlainService, clock: _Clock) -> None:
        self._service = service
        self._clock = clock

    async def answer(self, text: str) -> QueryResult:
        at_ms = int(self._clock.unix_s() * 1000)
        rows = {
            VALUE_ROW: self._service.open_sessions,
            COUNT_ROW: len(self._service.replicas),
            AGE_ROW: 0,
        }
        series = [
            TimeSeries({ROW_LABEL: row}, (TimedSample(at_ms, Decimal(value)),))
            for row, value in rows.items()
        ]
        return QuerySucceeded(series=tuple(series))


def _settings(scenario: SessionScenario, *, replicas_max: int) -> ReplicaSettings:
    """Return settings with the timers of `deploy/replicas/configuration.yaml`."""
    sessions = MetricPolicy(
        name="sessions",
        aggregation=Aggregation(operator=AggregationOperator.SUM),
        up_per_replica=scenario.sessions_per_replica,
        down_per_replica=scenario.sessions_per_replica,
    )
    return ReplicaSettings(
        workload=WorkloadIdentity(name=SERVICE, kind="StatefulSet", api_version="apps/v1"),
        is_enabled=True,
        limits=ReplicaLimits(replicas_min=scenario.replicas_min, replicas_max=replicas_max),
        schedule=RoundSchedule(start_delay_ms=60_000, period_ms=65_000, scaling_delay_ms=60_000),
        windows=WindowSettings(up_ms=60_000, down_ms=60_000),
        pull=PullSettings(interval_ms=20_000, retry_ms=5_000),
        custom=(sessions,),
    )


def _discard_log(event: str, *, is_fault: bool = False, **fields: object) -> None:
    """The demo shows the members' events instead."""
