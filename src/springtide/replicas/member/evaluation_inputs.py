"""Collects the inputs of an evaluation: policy values, the floor and holds."""

from typing import Final

from springtide.replicas.engine import recovery
from springtide.replicas.engine.config import recovery_config
from springtide.replicas.engine.decision import EvaluationDue
from springtide.replicas.engine.holds import clock_holds, gap_holds
from springtide.replicas.engine.members import member_indexes
from springtide.replicas.engine.protection import floor
from springtide.replicas.engine.recovery import (
    DistributionSeen,
    OutageSource,
    RecoveryState,
    SourceAvailable,
    SourceUnavailable,
)
from springtide.replicas.member.context import MemberContext
from springtide.replicas.member.decision_runner import DecisionRunner
from springtide.replicas.member.deletion_cost import DeletionCoordinator
from springtide.replicas.member.label_publisher import LabelPublisher
from springtide.replicas.member.metric_poller import MetricPoller
from springtide.replicas.model.member import Member
from springtide.replicas.model.query_result import QuerySucceeded
from springtide.replicas.model.status import ScalingStatus

OUTAGE_CAUSE: Final = "outage"


class OutageTracker:
    def __init__(self, context: MemberContext) -> None:
        self._context = context
        self.state = RecoveryState()

    def note(self, source: OutageSource, *, is_away: bool) -> None:
        """Record whether a source is available."""
        steady_ms = self._context.times.steady_ms()
        kind = SourceUnavailable if is_away else SourceAvailable
        self._step(kind(source=source, steady_ms=steady_ms, cause=OUTAGE_CAUSE))

    async def survey(
        self,
        status: ScalingStatus,
        members: tuple[Member, ...],
        *,
        numbers: dict[str, int],
        replicas: int | None,
        floor: int,
    ) -> None:
        """Compare the workload with the status and report mismatches."""
        times = self._context.times
        living = [each for each in members if each.is_alive and each.name in numbers]
        event = DistributionSeen(
            status=status,
            members=frozenset(numbers[each.name] for each in living),
            owners=frozenset(numbers[each.name] for each in living if each.is_target),
            now_ms=times.now_ms(),
            steady_ms=times.steady_ms(),
            cause=OUTAGE_CAUSE,
            replicas=replicas,
            floor=floor,
        )
        for mismatch in self._step(event):
            self._context.log("distribution_mismatch", is_fault=True, message=mismatch.words)
            await self._context.complain(mismatch.words)

    def _step(self, event: recovery.Event) -> tuple[recovery.DistributionMismatch, ...]:
        self.state, commands = recovery.step(
            recovery_config(self._context.settings), self.state, event
        )
        return commands


class EvaluationInputs:
    def __init__(
        self,
        context: MemberContext,
        *,
        pulls: MetricPoller,
        labelling: LabelPublisher,
        performing: DecisionRunner,
    ) -> None:
        self._context = context
        self._poller = pulls
        self._labels = labelling
        self._runner = performing
        self.recovering = OutageTracker(context)
        self.coordinating = DeletionCoordinator(context, performing)

    async def due(self, status: ScalingStatus | None) -> EvaluationDue:
        """Build the event for an evaluation now."""
        members = self._poller.members
        needs_replicas = status is None or self.recovering.state.is_due
        replicas = await self._runner.replicas() if needs_replicas else None
        if status is not None and self.recovering.state.is_due:
            await self.recovering.survey(
                status,
                members,
                numbers=member_indexes(members),
                replicas=replicas,
                floor=floor(self._labels.protection.records),
            )
        times = self._context.times
        return EvaluationDue(
            judged=self._poller.judged(),
            observed=max(observed_replicas(members), replicas or 0, 1),
            now_ms=times.now_ms(),
            steady_ms=times.steady_ms(),
            cause="interval",
            floor=self._floor(),
            holds=self._holds(members),
            are_victims_drained=self.coordinating.state.are_drained,
        )

    def note_metrics(self) -> None:
        """Record a metrics outage if every query failed."""
        results = [each.came for each in self._poller.pulls.values() if each.came is not None]
        if results:
            is_unavailable = not any(isinstance(each.answer, QuerySucceeded) for each in results)
            self.recovering.note(OutageSource.METRICS, is_away=is_unavailable)

    async def coordinate(self, status: ScalingStatus | None, *, is_leader: bool) -> None:
        """Run Deployment coordination, if it is enabled."""
        if status is not None and self.coordinating.is_wanted:
            members = self._poller.members
            await self.coordinating.look(members, status.expect, is_leader=is_leader)

    def _holds(self, members: tuple[Member, ...]) -> tuple[str, ...]:
        offset_ms = self._poller.clock_offset_ms
        living = [each.index for each in members if each.index is not None and each.is_alive]
        has_stable_indexes = self._context.identity.has_ordinal or self._context.is_allocated
        return (
            *self.recovering.state.holds,
            *self.coordinating.state.holds,
            *(gap_holds(living) if has_stable_indexes else ()),
            *(clock_holds(offset_ms) if offset_ms is not None else ()),
        )

    def _floor(self) -> int:
        """With legacy rank slack, the floor is the leader's own rank; otherwise 0."""
        if self._context.identity.has_ordinal or self._context.settings.knobs.rank_slack == 0:
            return 0
        return self._labels.state.plan.index or 0


def observed_replicas(members: tuple[Member, ...]) -> int:
    """Return the member count or the highest index, whichever is larger."""
    return max([len(members), *(each.index for each in members if each.index is not None)])
