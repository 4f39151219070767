"""Records a leader's decisions and lasting blocks as events on its workload."""

import asyncio
from collections import deque
from typing import Final, Never

from springtide.base.backoff import backoff_delays
from springtide.base.errors import SpringtideError
from springtide.base.formatting import join_truncated
from springtide.replicas.engine.deployment.plan import UPDATING
from springtide.replicas.member.context import MemberContext
from springtide.replicas.member.decision_runner import STORE_S_MAX
from springtide.replicas.member.scaled_workload import ScaledWorkload
from springtide.replicas.model.scaling_events import (
    BLOCK_S,
    RESET_REMEDY,
    BlockReason,
    ScalingBlock,
    ScalingEvent,
    ScalingReason,
)
from springtide.replicas.model.status import ScalingStatus

QUEUED_MAX: Final = 100
"""The oldest event is dropped beyond this. The log has them all."""
RETRY_S_MIN: Final = 1.0
RETRY_S_MAX: Final = 60.0
REPEAT_S: Final = BLOCK_S + 1
"""A repeat that comes sooner is counted, but not written."""


class ScalingReporter:
    def __init__(self, context: MemberContext, workload: ScaledWorkload) -> None:
        self._context = context
        self._workload = workload
        self._queued: deque[ScalingEvent] = deque(maxlen=QUEUED_MAX)
        self._wakeup = asyncio.Event()
        self.forget_block()

    def forget_block(self) -> None:
        self._block: ScalingBlock | None = None
        self._reason_since_s = self._unchanged_since_s = self._due_s = 0.0
        self._is_reported = False

    def decided(self, status: ScalingStatus, load: float) -> None:
        message = f"The desired count is {status.expect}, at a load of {load:g}. {status.reason}"
        self._add(ScalingReason.DECIDED, message)

    def scaled(self, before: int, count: int, *, lost: list[str]) -> None:
        """A scale-down deletes the `lost` pods although they have not drained."""
        message = f"Changed the count from {before} to {count}."
        if count > before:
            self._add(ScalingReason.SCALED_UP, message)
            return
        if lost:
            message += f" {join_truncated(lost)} could not serve for all of unavailableTimeout."
        self._add(ScalingReason.SCALED_DOWN, message)

    def count_reset(self, before: int, count: int) -> None:
        message = (
            f"Something else lowered the count from {before} to {count}, which deletes pods that the "
            f"load needs. {RESET_REMEDY}"
        )
        self._add(ScalingReason.COUNT_RESET, message)

    def blocked(self, block: ScalingBlock | None) -> None:
        """Take the current block, or None."""
        now_s, before = self._context.clocks.clock.monotonic_s(), self._block
        if block is None:
            if self._is_reported:
                self._add(ScalingReason.UNBLOCKED, "The count follows the load again.")
            self.forget_block()
            return
        if before is None:
            self._due_s = now_s + BLOCK_S
        if before is None or block.reason is not before.reason:
            self._reason_since_s = now_s
        if block != before:
            self._block, self._unchanged_since_s = block, now_s
        # One lost answer during a long drain is no lasting fault.
        is_new_fault = block.reason.is_fault and now_s - self._reason_since_s < BLOCK_S
        if now_s >= self._due_s and not is_new_fault:
            self._due_s, self._is_reported = now_s + REPEAT_S, True
            block = self._if_overdue(block, now_s - self._unchanged_since_s)
            self._add(block.reason, block.message)

    def _if_overdue(self, block: ScalingBlock, waited_s: float) -> ScalingBlock:
        """A healthy wait ends with `unavailableTimeout`, unless an update is still moving."""
        is_overdue = waited_s * 1000 > 2 * self._context.settings.unavailable_timeout_ms
        if block.reason is not BlockReason.WAITING or UPDATING in block.message or not is_overdue:
            return block
        remedy = f"Run springtide replicas status in the sidecar of {self._context.identity.name}."
        return ScalingBlock(BlockReason.HELD, f"{block.message} {remedy}")

    def _add(self, reason: ScalingReason | BlockReason, message: str) -> None:
        event = ScalingEvent(reason, message)
        self._context.log("scaling", is_fault=event.is_warning, reason=reason, message=message)
        self._queued.append(event)
        self._wakeup.set()

    async def run(self) -> Never:
        """Write the events in order, also after this member has stopped leading."""
        while True:
            await self._wakeup.wait()
            self._wakeup.clear()
            delays_s = backoff_delays(RETRY_S_MIN, RETRY_S_MAX)
            while self._queued:
                event = self._queued.popleft()
                try:
                    await asyncio.wait_for(self._workload.record(event), STORE_S_MAX)
                except (SpringtideError, TimeoutError) as error:
                    self._context.count_backend_error("event", str(error))
                    if len(self._queued) < QUEUED_MAX:
                        self._queued.appendleft(event)
                    await asyncio.sleep(next(delays_s))
