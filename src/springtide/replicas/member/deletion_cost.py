"""Sets the deletion costs of a Deployment's pods and verifies which were deleted."""

import asyncio
from typing import Final

from msgspec.structs import replace

from springtide.replicas.engine import victims
from springtide.replicas.engine.victim_choice import count_healthy
from springtide.replicas.engine.victims import (
    DeploymentPod,
    PodsSeen,
    SetCost,
    Thawed,
    VictimState,
    WrongVictim,
    stateful_count,
)
from springtide.replicas.engine.workload_changes import DeploymentView
from springtide.replicas.member.context import MemberContext
from springtide.replicas.member.decision_runner import STORE_S_MAX
from springtide.replicas.model.member import Member
from springtide.replicas.model.status import ScalingStatus
from springtide.replicas.store import StoreFault

CHECK_INTERVAL_MS: Final = 5_000
"""Rate limit, because each check reads the workload's scale."""
UPDATING: Final = "The Deployment is being updated; scale-down waits until that is done or undone."


class DeletionCoordinator:
    def __init__(self, context: MemberContext) -> None:
        self._context = context
        self._short_since_ms: int | None = None
        self.wrong_victims = 0
        self.state = VictimState()

    @property
    def is_enabled(self) -> bool:
        """Whether Deployment coordination is enabled."""
        return self._context.settings.is_coordinated

    def thaw(self) -> None:
        """Resume scale-down after a serving pod was deleted."""
        self.state, _ = victims.step(self.state, Thawed(cause="operator"))

    @property
    def holds(self) -> tuple[str, ...]:
        """The reasons that block scale-down, if any."""
        # An update spreads a lower count over its ReplicaSets, whatever the costs are.
        if self._context.names_victims and self._context.is_updating:
            return (UPDATING, *self.state.holds)
        return self.state.holds

    def view(self, members: tuple[Member, ...], replicas: int | None) -> DeploymentView:
        shortage_ms = 0
        if self._short_since_ms is not None:
            shortage_ms = self._context.clocks.monotonic_ms() - self._short_since_ms
        return DeploymentView(
            pods=self._pods(members),
            replicas=replicas,
            is_paused=bool(self.holds),
            shortage_ms=shortage_ms,
        )

    def stateful_count(
        self, members: tuple[Member, ...], status: ScalingStatus | None
    ) -> int | None:
        """Return the number of Ready members, or None without coordination."""
        if not self.is_enabled:
            return None
        count = stateful_count(self._pods(members))
        if self._context.settings.knobs.has_legacy_labels:
            return count
        # An update's surge serves too. In the floor, it would raise the count and so surge again.
        if self.state.replicas is not None:
            return min(count, self.state.replicas)
        if status is not None:
            return min(count, max(status.current, status.expect))
        return count

    def _pods(self, members: tuple[Member, ...]) -> tuple[DeploymentPod, ...]:
        if not self._context.names_victims:
            return deployment_pods(members)
        # A pod whose member has crashed still counts for its ReplicaSet; a terminating one does not.
        return tuple(
            _pod(member, member.index or 0, may_hold_state=_is_unknown(member))
            for member in members
            if member.is_alive or not member.is_stopping
        )

    async def reconcile(
        self,
        members: tuple[Member, ...],
        status: ScalingStatus | None,
        replicas: int | None,
        *,
        is_leader: bool,
    ) -> None:
        """Report wrongly deleted pods and, on the leader, update deletion costs."""
        if status is None:
            self.state = replace(self.state, replicas=replicas)
            return
        event = PodsSeen(
            pods=self._pods(members),
            expect=status.expect,
            monotonic_ms=self._context.clocks.monotonic_ms(),
            cause="look",
            replicas=replicas,
            is_leader=is_leader,
            named=status.victims if self._context.names_victims else None,
            is_updating=self._context.is_updating,
        )
        if count_healthy(event.pods, status.victims) >= status.expect:
            self._short_since_ms = None
        elif self._short_since_ms is None:
            self._short_since_ms = event.monotonic_ms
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
        _pod(member, index) for index, member in enumerate(ordered, start=1) if member.is_alive
    )


def _is_unknown(member: Member) -> bool:
    has_registered = member.is_alive and member.started_ms > 0
    return member.may_hold_state or not has_registered


def _pod(member: Member, index: int, *, may_hold_state: bool = False) -> DeploymentPod:
    return DeploymentPod(
        name=member.name,
        index=index,
        is_target=member.is_target and member.is_alive,
        is_ready=member.is_ready and member.is_alive,
        is_pod_ready=member.is_pod_ready,
        cost=member.deletion_cost,
        may_hold_state=may_hold_state,
    )
