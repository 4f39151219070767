"""Records a leader's decisions and lasting blocks as events on its workload."""

from __future__ import annotations

import asyncio
from collections import deque
from functools import partial
from typing import TYPE_CHECKING, Final, Never

from springtide.base.backoff import backoff_delays
from springtide.edge.cluster import ClusterError
from springtide.model.event import RecordEvent
from springtide.replicas.engine.deployment.plan import UPDATING
from springtide.replicas.member.context import MemberContext
from springtide.replicas.member.decision_runner import STORE_S_MAX
from springtide.replicas.model.scaling_events import (
    BLOCK_S,
    COMPONENT,
    BlockReason,
    ScalingBlock,
    ScalingReason,
)
from springtide.replicas.model.status import ScalingStatus
from springtide.runtime.events import EventRecorder

if TYPE_CHECKING:
    from springtide.replicas.member.workload_client import WorkloadClient

QUEUED_MAX: Final = 100
"""The oldest event is dropped beyond this. The log has them all."""
RETRY_S_MIN: Final = 1.0
RETRY_S_MAX: Final = 60.0
REPEAT_S: Final = BLOCK_S + 1
"""The recorder only counts a repeat that comes sooner."""


class ScalingReporter:
    def __init__(self, context: MemberContext, workload: WorkloadClient) -> None:
        self._context = context
        self._workload = workload
        self._queued: deque[RecordEvent] = deque(maxlen=QUEUED_MAX)
        self._wakeup = asyncio.Event()
        self.forget_block()

    def forget_block(self) -> None:
        self._block: ScalingBlock | None = None
        self._reason_since_s = self._unchanged_since_s = self._due_s = 0.0
        self._is_reported = False

    def decided(self, status: ScalingStatus, load: float) -> None:
        message = f"The desired count is {status.expect}, at a load of {load:g}. {status.reason}"
        self._add(ScalingReason.DECIDED, message)

    def scaled(self, before: int, count: int) -> None:
        reason = ScalingReason.SCALED_UP if count > before else ScalingReason.SCALED_DOWN
        self._add(reason, f"Changed the count from {before} to {count}.")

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
            self._add(block.reason, block.message, is_warning=block.reason.is_fault)

    def _if_overdue(self, block: ScalingBlock, waited_s: float) -> ScalingBlock:
        """A healthy wait ends with `unavailableTimeout`, unless an update is still moving."""
        is_overdue = waited_s * 1000 > 2 * self._context.settings.unavailable_timeout_ms
        if block.reason is not BlockReason.WAITING or UPDATING in block.message or not is_overdue:
            return block
        remedy = f"Run springtide replicas status in the sidecar of {self._context.identity.name}."
        return ScalingBlock(BlockReason.HELD, f"{block.message} {remedy}")

    def _add(self, reason: str, message: str, *, is_warning: bool = False) -> None:
        workload = self._context.settings.workload
        self._context.log("scaling", is_fault=is_warning, reason=reason, message=message)
        event = RecordEvent(
            uid=self._workload.executor.uid,
            namespace=self._workload.namespace,
            name=workload.name,
            kind=workload.kind,
            api_version=workload.api_version,
            reason=reason,
            message=message,
            is_warning=is_warning,
        )
        self._queued.append(event)
        self._wakeup.set()

    async def run(self) -> Never:
        """Write the events in order, also after this member has stopped leading."""
        calendar = self._context.clocks.calendar
        new_recorder = partial(EventRecorder, self._workload.cluster, calendar, component=COMPONENT)
        recorder = new_recorder()
        while True:
            await self._wakeup.wait()
            self._wakeup.clear()
            delays_s = backoff_delays(RETRY_S_MIN, RETRY_S_MAX)
            while self._queued:
                event = self._queued.popleft()
                try:
                    await recorder.record(event, partial(asyncio.wait_for, timeout=STORE_S_MAX))
                except (ClusterError, TimeoutError) as error:
                    self._context.count_backend_error("event", str(error))
                    if len(self._queued) < QUEUED_MAX:
                        self._queued.appendleft(event)
                    # The recorder would update an event that was never stored, or has expired.
                    recorder = new_recorder()
                    await asyncio.sleep(next(delays_s))
