"""With `scaler: leader`, applies the count and the floor that an HPA would read.

It runs in the leader's loop, so that no decision returns a pod to service while a lower count is on
its way.
"""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Final

from msgspec.structs import replace

from springtide.base.backoff import backoff_delay
from springtide.base.errors import SpringtideError
from springtide.replicas.engine.config import follows_workload
from springtide.replicas.engine.decision import EvaluationDue
from springtide.replicas.engine.departures import departing_members
from springtide.replicas.engine.deployment.view import DeploymentView
from springtide.replicas.engine.status_checks import expect_max
from springtide.replicas.engine.workload_changes import StatefulSetView
from springtide.replicas.executors.errors import OutcomeUnknownError
from springtide.replicas.member.context import TIMED_OUT, MemberContext
from springtide.replicas.member.decision_runner import STORE_S_MAX
from springtide.replicas.member.peer_loads import PeerLoads
from springtide.replicas.member.scaled_workload import ScaledWorkload
from springtide.replicas.member.scaling_blocks import Obstacles, find_block
from springtide.replicas.member.scaling_reporter import ScalingReporter
from springtide.replicas.member.snapshot import Snapshot
from springtide.replicas.model.execution import ScaleRequest
from springtide.replicas.model.limits import PROXY_DELAY_S
from springtide.replicas.model.status import ScalingStatus

NAMESPACE_CHECK_S: Final = 30
"""How often the namespace's HPAs and Services are listed while the count stays."""
FENCE_S_MAX: Final = 60
"""If the API server refuses to write the scale for this long, drained pods may serve again."""
RETRY_S_MIN: Final = 0.5
RETRY_S_MAX: Final = 5.0
UNCHECKED: Final = "The namespace's autoscalers and Services have not been read."


class LeaderScaler:
    def __init__(
        self,
        context: MemberContext,
        workload: ScaledWorkload,
        peers: PeerLoads,
        snapshot: Callable[[], Snapshot],
    ) -> None:
        self._context = context
        self._workload = workload
        self._peers = peers
        self._snapshot = snapshot
        self._now_s = context.clocks.clock.monotonic_s
        self.reporter = ScalingReporter(context, workload)
        self.begin()

    def begin(self) -> None:
        """Start a term as the leader."""
        self._in_doubt_since_s: float | None = self._now_s()
        self._checked_s: float | None = None
        self._attempts, self._retry_s = 0, 0.0
        self._out_of_service_s: dict[str, float] = {}
        self._obstacles = Obstacles()
        self._last_count: int | None = None
        self._lost: list[str] = []
        self.reporter.forget_block()

    async def fence(self, status: ScalingStatus | None) -> bool:
        """Make a lower count that is still on its way fail; return whether the leader may decide.

        That count may be from a former leader that was paused, or be our own that timed out.
        """
        if self._last_count is None and status is not None:
            # A lower count often deletes the leader, so the next one must notice it.
            self._last_count = status.workload_replicas
        if self._in_doubt_since_s is None or not follows_workload(self._context.settings):
            return True
        is_overdue = self._now_s() - self._in_doubt_since_s > FENCE_S_MAX
        async with self._calling("fence"):
            replicas = await self._workload.read_count()
            # Without a surplus there was no lower count, unless pods have returned since.
            if is_overdue or (status is not None and replicas > status.expect):
                await self._workload.fence(replicas)
            self._in_doubt_since_s = None
        self._report_block()
        return self._in_doubt_since_s is None or is_overdue

    def kept_count(self, status: ScalingStatus | None) -> int:
        """Return how many pods must serve because the count is not ours to lower, or else 0."""
        if status is None or not self._obstacles.keeps_count:
            return 0
        replicas = status.workload_replicas or status.current
        return min(replicas, expect_max(self._context.settings.limits))

    async def restrict(self, due: EvaluationDue, status: ScalingStatus | None) -> EvaluationDue:
        """Keep every pod in service while the count is not ours to lower."""
        if status is None or not follows_workload(self._context.settings):
            return due
        obstacles = self._obstacles
        if self._checked_s is None or self._now_s() - self._checked_s >= NAMESPACE_CHECK_S:
            self._checked_s = None
            async with self._calling("list"):
                obstacles.autoscalers = await self._workload.autoscalers()
                obstacles.services = await self._workload.unchanged_services()
                self._checked_s = self._now_s()
        if self._checked_s is None:
            due = replace(due, holds=(UNCHECKED, *due.holds))
        if self._peers.hold:
            due = replace(due, holds=(*due.holds, self._peers.hold))
        obstacles.holds = (*due.holds, *due.notes)
        if not obstacles.keeps_count:
            return due
        floor = self.kept_count(status)
        return replace(due, floor=floor, notes=(obstacles.keeps_count, *due.notes))

    def note_decision(self, before: ScalingStatus | None, after: ScalingStatus | None) -> None:
        is_change = before is not None and after is not None and before.expect != after.expect
        if after is not None and is_change and follows_workload(self._context.settings):
            self.reporter.decided(after, self._peers.total)

    async def apply(self, view: DeploymentView | StatefulSetView, token: int) -> bool:
        """Bring `spec.replicas` closer to the status; return whether it was changed."""
        now, now_s = self._snapshot(), self._now_s()
        self._out_of_service_s = {
            member.name: self._out_of_service_s.get(member.name, now_s)
            for member in now.members
            if not member.is_target
        }
        self._note_count(now.status, view.replicas)
        count, has_scaled = self._wanted(now, view.replicas), False
        if count == view.replicas or now.status is None:
            self._attempts, self._retry_s, self._obstacles.busy = 0, 0.0, []
            self._obstacles.failures.pop("scale", None)
        elif now_s >= self._retry_s:
            async with self._calling("scale"):
                has_scaled = await self._scale(view, now.status, count, token)
            self._attempts = 0 if has_scaled else self._attempts + 1
            self._retry_s = now_s + backoff_delay(self._attempts, RETRY_S_MIN, RETRY_S_MAX)
        self._report_block()
        return has_scaled

    def _note_count(self, status: ScalingStatus | None, replicas: int) -> None:
        """Report a count that no leader has lowered: none goes below the desired count."""
        before, self._last_count = self._last_count, replicas
        if status is None or before is None or self._obstacles.autoscalers:
            return
        if 0 < replicas < min(before, status.expect) and follows_workload(self._context.settings):
            self.reporter.count_reset(before, replicas)

    def _wanted(self, now: Snapshot, replicas: int) -> int:
        status = now.status
        if status is None or now.expected is None or now.workload_floor is None:
            return replicas
        # Zero turns a workload off, as under an HPA. Another count must first reach the status,
        # which adopts pods that were added by hand.
        if replicas == 0 or replicas != status.workload_replicas:
            return replicas
        count = min(
            max(now.expected, now.workload_floor), max(replicas, self._justified(now, status))
        )
        may_lower = self._in_doubt_since_s is None and not self._obstacles.services
        if self._obstacles.autoscalers or (count < replicas and not may_lower):
            return replicas
        return count

    def _justified(self, now: Snapshot, status: ScalingStatus) -> int:
        """Return the count up to which pods may be added.

        After a count was lowered by hand, the desired one is the peak of a load that may be gone.
        """
        limits = self._context.settings.limits
        needed = max(now.ordered or now.suggestion_up or 0, limits.minimum)
        # A pod whose record has outlived it is started again, so that it can end that record.
        recorded = now.floor if now.has_ordinal else 0
        return min(max(min(needed, status.expect), recorded), limits.maximum)

    async def _scale(
        self, view: DeploymentView | StatefulSetView, status: ScalingStatus, count: int, token: int
    ) -> bool:
        # 1. The write fails if the workload changes after this read.
        if await self._workload.read_count() != view.replicas:
            return False
        self._obstacles.autoscalers = await self._workload.autoscalers()
        if self._obstacles.autoscalers:
            return False
        # 2. The status and the watches may lag, so ask the pods and the API server themselves.
        if count < view.replicas and not await self._deletes_only_empty_pods(view, status, count):
            return False
        # 3. A leader that has taken over fails this. A later one changes the workload in `fence`.
        await self._context.store.renew(token)
        order = ScaleRequest(generation=status.generation, desired=count, current=view.replicas)
        try:
            await self._workload.scale(order)
        except OutcomeUnknownError, asyncio.CancelledError:
            if count < view.replicas:
                self._in_doubt_since_s = self._now_s()
            raise
        self._last_count = count
        self.reporter.scaled(view.replicas, count, lost=self._lost)
        return True

    async def _deletes_only_empty_pods(
        self, view: DeploymentView | StatefulSetView, status: ScalingStatus, count: int
    ) -> bool:
        # A pod that was cut off from the store drops both labels at once, while requests still come.
        since_s = self._now_s() - PROXY_DELAY_S
        quiet = {name for name, at_s in self._out_of_service_s.items() if at_s <= since_s}
        pages = await self._peers.poll(self._snapshot().members)
        if self._peers.hold:
            return False
        members, pods = await self._workload.pods()
        lost = self._context.lost_pods.among(members)
        departing = departing_members(view, status, members, pods, count=count, lost=lost)
        if departing is None:
            return False
        empty = quiet.intersection(name for name, page in pages.items() if page.is_empty)
        self._lost = sorted(departing & lost)
        self._obstacles.busy = sorted(departing - empty - lost)
        return not self._obstacles.busy

    def _report_block(self) -> None:
        settings, peers = self._context.settings, self._peers
        if follows_workload(settings):
            self._obstacles.unknown_load, self._obstacles.absent = peers.fault, peers.absent
            namespace = self._context.identity.namespace
            self.reporter.blocked(
                find_block(self._obstacles, self._snapshot(), settings, namespace)
            )

    @asynccontextmanager
    async def _calling(self, operation: str) -> AsyncIterator[None]:
        """Note a failure instead of raising it. The next look tries again."""
        try:
            async with asyncio.timeout(STORE_S_MAX + self._context.settings.pull.timeout_ms / 1000):
                yield
        except (SpringtideError, TimeoutError) as error:
            self._obstacles.failures[operation] = str(error) or TIMED_OUT
            self._context.count_backend_error(operation, str(error))
        else:
            self._obstacles.failures.pop(operation, None)
