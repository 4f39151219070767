"""Observes a Deployment's pods, writes their deletion costs and reports wrong deletions."""

import asyncio
from typing import Final

from msgspec.structs import replace

from springtide.replicas.engine import victims
from springtide.replicas.engine.config import export_rules
from springtide.replicas.engine.deployment.plan import DeploymentPlan
from springtide.replicas.engine.deployment.pods import DeploymentPod, counted_pods, ranked_pods
from springtide.replicas.engine.deployment.view import DeploymentMemory, DeploymentView
from springtide.replicas.engine.victims import (
    CostsPlanned,
    DrainsSeen,
    PodsSeen,
    SetCost,
    Thawed,
    VictimState,
    WrongVictim,
)
from springtide.replicas.member.context import MemberContext
from springtide.replicas.member.decision_runner import STORE_S_MAX
from springtide.replicas.model.member import Member
from springtide.replicas.model.status import ScalingStatus
from springtide.replicas.store import StoreFault

CHECK_INTERVAL_MS: Final = 5_000
"""Rate limit, because each check reads the workload's scale."""


class DeletionCoordinator:
    """`loads` is from the leader's last evaluation, and `hold` from its last plan."""

    def __init__(self, context: MemberContext) -> None:
        self._context = context
        self._memory = DeploymentMemory()
        self._members: tuple[Member, ...] = ()
        self.loads: dict[str, float] = {}
        self.hold = ""
        self.wrong_victims = 0
        self.state = VictimState()

    @property
    def is_enabled(self) -> bool:
        """Whether Deployment coordination is enabled."""
        return self._context.settings.is_coordinated

    def thaw(self) -> None:
        """Resume scale-down after a serving pod was deleted."""
        self.state, _ = victims.step(self.state, Thawed(cause="operator"))

    def on_members(self, members: tuple[Member, ...]) -> None:
        """Note each change, because a deleted pod can drain and go between two checks."""
        self._members = members
        if self.is_enabled:
            stopping = {member.name: member.is_ready for member in members if member.is_stopping}
            self.state, _ = victims.step(self.state, DrainsSeen(stopping))

    def pods(self) -> tuple[DeploymentPod, ...]:
        if self._context.names_victims:
            return counted_pods(self._members, self._context.pods, self._lost())
        return ranked_pods(self._members)

    def _lost(self) -> frozenset[str]:
        return self._context.lost_pods.among(self._members)

    def observe(
        self,
        pods: tuple[DeploymentPod, ...],
        status: ScalingStatus,
        replicas: int | None,
        *,
        is_current: bool,
    ) -> DeploymentView:
        context, settings, memory = self._context, self._context.settings, self._memory
        memory.add(pods, status, now_ms=context.clocks.monotonic_ms())
        metric_lag_ms = export_rules(settings).linger_ms + CHECK_INTERVAL_MS
        is_stalled = memory.is_stalled(start_ms_max=settings.unavailable_timeout_ms)
        if replicas is None:
            # A Role may deny the scale. The status then stands in for it, which is too vague to
            # foresee an update's deletions.
            replicas = max(status.current, min(status.workload_replicas or 0, len(pods)))
            is_stalled = False
        return DeploymentView(
            pods=pods,
            replicas=replicas,
            leader=context.identity.name,
            loads=self.loads,
            failing=memory.failing,
            shortage_ms=memory.shortage_ms,
            recent_counts=memory.recent_counts(within_ms=metric_lag_ms),
            is_stalled=is_stalled,
            is_stale=not is_current,
            is_frozen=bool(self.state.wrong_victims),
        )

    def stateful_count(self, status: ScalingStatus | None) -> int | None:
        """Return the number of Ready members, or None without coordination."""
        if not self.is_enabled:
            return None
        ready = {member.name for member in self._members if member.is_ready and member.is_alive}
        count = len(ready - self._lost())
        limit = self.floor_max(status)
        if limit is None or self._context.settings.knobs.has_legacy_labels:
            return count
        return min(count, limit)

    def floor_max(self, status: ScalingStatus | None) -> int | None:
        """Return the limit that keeps an update's surge out of the floor.

        There it would raise the count and so surge again, or hold up the count of a stuck update.
        """
        replicas = self.state.replicas
        if status is None:
            return replicas
        exported = max(status.current, status.expect)
        if replicas is None:
            return exported
        if self._context.names_victims and self._context.is_updating:
            return min(replicas, exported)
        return replicas

    async def verify(
        self,
        pods: tuple[DeploymentPod, ...],
        status: ScalingStatus | None,
        replicas: int | None,
        *,
        is_leader: bool,
        is_current: bool,
    ) -> None:
        """Report wrongly deleted pods. A leader of members that drain by rank also sets costs."""
        if not (is_leader and self._context.names_victims):
            self.hold = ""
        if status is None:
            self.state = replace(self.state, replicas=replicas)
            return
        is_too_low = replicas is not None and replicas < max(status.current, status.expect)
        event = PodsSeen(
            pods=pods,
            expect=status.expect,
            monotonic_ms=self._context.clocks.monotonic_ms(),
            cause="look",
            replicas=replicas,
            is_leader=is_leader,
            is_stale=not is_current,
            is_planned=self._context.names_victims,
            is_updating=self._context.is_updating,
            is_foreign=is_too_low and self._context.settings.leader_scales,
        )
        await self._handle(event)

    async def apply(self, plan: DeploymentPlan) -> None:
        self.hold = plan.hold
        now_ms = self._context.clocks.monotonic_ms()
        await self._handle(CostsPlanned(pods=self.pods(), costs=plan.costs, monotonic_ms=now_ms))

    async def _handle(self, event: victims.Event) -> None:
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
