"""The simulated service with a real member in each replica, and stand-ins for Kubernetes."""

import asyncio
from functools import partial
from typing import Final

from springtide.apps.demo.sessions import SERVICE, PlainService, Replica, SessionScenario
from springtide.replicas.member.context import Identity
from springtide.replicas.member.controller import ReplicaController
from springtide.replicas.member.events import ReadyChanged, TargetChanged
from springtide.replicas.model.execution import ScaleRequest
from springtide.replicas.model.member import Member
from springtide.replicas.model.pod import PodStage, WorkloadPod
from springtide.replicas.model.policy import (
    LOAD_METRIC,
)
from springtide.replicas.model.scaling_events import ScalingEvent
from springtide.replicas.model.settings import ReplicaSettings
from springtide.replicas.store.memory import MemoryStore
from springtide.replicas.store.memory_backend import MemoryBackend
from springtide.replicas.wire.config.entries import KIND
from springtide.replicas.wire.config.replicas import read_replicas
from springtide.replicas.wire.sidecar_api import LoadPage
from springtide.runtime.virtual_time import LoopClock
from springtide.wire.origin import Origin

_EPOCH_S: Final = 1_800_000_000
_START_S_MAX: Final = 600


class ProtectedService(PlainService):
    """The leader sets the count, and only Target members get new sessions."""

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

    def run_hpa(self) -> None:
        """There is none."""

    def _new_member(self, replica: Replica) -> ReplicaController:
        name = replica.name
        member = ReplicaController(
            _settings(self.scenario, replicas_max=len(self.replicas)),
            Identity(name=name, index=replica.ordinal + 1, service=SERVICE, address=name),
            store=MemoryStore(self._backend, replicas=lambda: self.count),
            clock=self._clock,
            calendar=self._clock,
            log=_discard_log,
        )
        member.peers.own_load = lambda: len(replica.session_ends_s)
        member.peers.is_idle = lambda: not self.holds_state(replica)
        member.connect_scaler(_StatefulSet(self, member), self._read_peer)
        return member

    async def _read_peer(self, address: str) -> LoadPage | str:
        peer = self._members.get(address)
        return "it has exited" if peer is None else peer.peers.own_page()

    def _on_target(self, replica: Replica, event: TargetChanged) -> None:
        change = "accepts sessions again" if event.is_target else "stops accepting sessions"
        self.record(replica, change)

    def _on_ready(self, replica: Replica, event: ReadyChanged) -> None:
        self.record(replica, "serves again" if event.is_ready else "may be deleted")


class _Clock(LoopClock):
    def unix_s(self) -> float:
        return _EPOCH_S + self.monotonic_s()


class _StatefulSet:
    """The workload as one member sees it. Its Service selects the labels, and no write is delayed."""

    def __init__(self, service: PlainService, member: ReplicaController) -> None:
        self._service = service
        self._member = member

    async def read_count(self) -> int:
        return self._service.count

    async def scale(self, order: ScaleRequest) -> None:
        self._service.count = order.desired

    async def fence(self, replicas: int) -> None:
        pass

    async def autoscalers(self) -> list[str]:
        return []

    async def unchanged_services(self) -> list[str]:
        return []

    async def pods(self) -> tuple[list[Member], list[WorkloadPod]]:
        members = list(self._member.all_members())
        return members, [WorkloadPod(name=member.name, stage=PodStage.READY) for member in members]

    async def record(self, event: ScalingEvent) -> None:
        """The demo shows the members' events instead."""


def _settings(scenario: SessionScenario, *, replicas_max: int) -> ReplicaSettings:
    """Return the settings of `replicas inject --target-load`."""
    load = scenario.sessions_per_replica
    document = {
        "kind": KIND,
        "scaler": "leader",
        "workload": {"name": SERVICE},
        "controller": {"enabled": True},
        "metrics": {"enabled": True},
        "replicas": {"min": scenario.replicas_min, "max": replicas_max},
        "policies": {"custom": [{"metric": LOAD_METRIC, "thresholds": {"up": load, "down": load}}]},
    }
    return read_replicas(document, origin=Origin(source="demo"))


def _discard_log(event: str, *, is_fault: bool = False, **fields: object) -> None:
    """The demo shows the members' events instead."""
