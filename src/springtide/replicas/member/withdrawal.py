"""Takes a member out of service for its preStop hook, without waiting for the round schedule."""

import asyncio
from typing import Final

from springtide.replicas.engine.label_messages import CheckResult, WithdrawalBegan
from springtide.replicas.member.components import ControllerComponents
from springtide.replicas.member.context import MemberContext

POLL_S: Final = 0.2
DRAINED_MS_MIN: Final = 500
"""Peers see changes in batches, and take a member that vanishes while Ready for cut off."""


class Withdrawal:
    def __init__(self, context: MemberContext, components: ControllerComponents) -> None:
        self._context = context
        self._labels = components.labels
        self._snapshots = components.snapshots

    def begin(self, proxy_delay_s: float) -> None:
        """Drop Target now, and Ready once the delay has passed and no state is left."""
        context = self._context
        delay_ms = int(proxy_delay_s * 1000)
        # Without a check, nothing but the period says when the state has moved.
        if context.settings.is_enabled and not context.checks.has_stateful:
            delay_ms = max(delay_ms, context.settings.schedule.period_ms)
        ready_ms = context.clocks.now_ms() + delay_ms
        self._labels.handle(WithdrawalBegan(ready_ms=ready_ms, cause="hook"))

    @property
    def is_complete(self) -> bool:
        """Whether a withdrawal or a stop has taken the member out of service."""
        state = self._labels.state
        if state.is_ready or not self._labels.is_idle:
            return False
        # A deleted pod's series end with it, so it does not keep its GPU for one more scrape.
        if state.plan.is_withdrawn:
            return (self._labels.unready_ms() or 0) >= DRAINED_MS_MIN
        return self._snapshots.has_lingered()

    async def wait(self, *, expects_late_state: bool = False) -> None:
        """Wait until the member is out of service, and its application reports no state.

        Late state is what a slow proxy brings after the member has lost Ready.
        """
        while not self.is_complete or await self._reports_state(is_late=expects_late_state):  # noqa: ASYNC110 - checks can only be polled
            await asyncio.sleep(POLL_S)

    async def wait_until_stateless(self) -> None:
        """Wait until the application reports no state, and leave the member in service."""
        checks = self._context.checks
        if not checks.has_stateful:
            await asyncio.sleep(self._context.settings.schedule.period_ms / 1000)
            return
        while await checks.stateful() is not CheckResult.NO:  # noqa: ASYNC110 - checks can only be polled
            await asyncio.sleep(POLL_S)

    async def _reports_state(self, *, is_late: bool) -> bool:
        """A sidecar that has just restarted is not Ready, although its application has sessions."""
        checks = self._context.checks
        if (self._labels.has_served and not is_late) or not checks.has_stateful:
            return False
        return await checks.stateful() is CheckResult.YES
