"""Sets the deletion costs of a Deployment's pods and verifies which were deleted."""

import asyncio
from typing import Final

from springtide.replicas.engine import victims
from springtide.replicas.engine.victims import (
    DeploymentPod,
    PodsSeen,
    SetCost,
    Thawed,
    VictimState,
    WrongVictim,
    stateful_count,
)
from springtide.replicas.member.context import MemberContext
from springtide.replicas.member.decision_runner import STORE_S_MAX, DecisionRunner
from springtide.replicas.model.member import Member
from springtide.replicas.store import StoreFault

CHECK_INTERVAL_MS: Final = 5_000
"""Rate limit, because each check reads the workload's scale."""


class DeletionCoordinator:
    def __init__(self, context: MemberContext, runner: DecisionRunner) -> None:
        self._context = context
        self._runner = runner
        self._checked_ms: int | None = None
        self.wrong_victims = 0
        self.state = VictimState()

    @property
    def is_enabled(self) -> bool:
        """Whether Deployment coordination is enabled."""
        return self._context.settings.is_coordinated

    def thaw(self) -> None:
        """Resume scale-down after a serving pod was deleted."""
        self.state, _ = victims.step(self.state, Thawed(cause="operator"))

    def stateful_count(self, members: tuple[Member, ...]) -> int | None:
        """Return the number of Ready members, or None without coordination."""
        if not self.is_enabled:
            return None
        return stateful_count(deployment_pods(members))

    async def reconcile(self, members: tuple[Member, ...], expect: int, *, is_leader: bool) -> None:
        """Report wrongly deleted pods and, on the leader, update deletion costs."""
        monotonic_ms = self._context.clocks.monotonic_ms()
        if self._checked_ms is not None and monotonic_ms - self._checked_ms < CHECK_INTERVAL_MS:
            return
        self._checked_ms = monotonic_ms
        event = PodsSeen(
            pods=deployment_pods(members),
            expect=expect,
            monotonic_ms=monotonic_ms,
            cause="look",
            # Read after the pods, so that the count accounts for every deletion.
            replicas=await self._runner.replicas(),
            is_leader=is_leader,
        )
        self.state, commands = victims.step(self.state, event)
        for command in commands:
            match command:
                case SetCost(pod=pod, cost=cost):
                    await self._set_cost(pod, cost)
                case WrongVictim(pod=pod, message=message):
                    self.wrong_victims += 1
                    self._context.log("wrong_victim", is_fault=True, pod=pod)
                    await self._context.report(message)

    async def _set_cost(self, pod: str, cost: int) -> None:
        try:
            async with asyncio.timeout(STORE_S_MAX):
                await self._context.store.set_cost(pod, cost)
        except (StoreFault, TimeoutError) as error:
            self._context.count_backend_error("set_cost", str(error))
        else:
            self._context.log("deletion_cost", pod=pod, cost=cost)


def deployment_pods(members: tuple[Member, ...]) -> tuple[DeploymentPod, ...]:
    """Return the live members, indexed by rank."""
    ordered = sorted(members, key=lambda member: (member.id, member.name))
    return tuple(
        DeploymentPod(
            name=member.name,
            index=index,
            is_target=member.is_target,
            is_ready=member.is_ready,
            is_pod_ready=member.is_pod_ready,
            cost=member.deletion_cost,
        )
        for index, member in enumerate(ordered, start=1)
        if member.is_alive
    )
