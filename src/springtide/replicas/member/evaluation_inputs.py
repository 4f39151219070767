"""Collects the inputs of an evaluation: policy values, the floor and holds."""

from typing import Final

from msgspec.structs import replace

from springtide.replicas.engine import recovery
from springtide.replicas.engine.config import follows_workload, needs_records, recovery_config
from springtide.replicas.engine.decision import EvaluationDue
from springtide.replicas.engine.deployment.plan import UPDATING
from springtide.replicas.engine.deployment.view import DeploymentView
from springtide.replicas.engine.members import member_indexes
from springtide.replicas.engine.protection import floor
from springtide.replicas.engine.recovery import (
    DistributionSeen,
    OutageSource,
    RecoveryState,
    SourceAvailable,
    SourceUnavailable,
)
from springtide.replicas.engine.scale_down_holds import clock_holds, gap_holds, loading_holds
from springtide.replicas.engine.workload_changes import StatefulSetView
from springtide.replicas.member.context import MemberContext
from springtide.replicas.member.decision_runner import DecisionRunner
from springtide.replicas.member.deletion_cost import CHECK_INTERVAL_MS, DeletionCoordinator
from springtide.replicas.member.label_publisher import LabelPublisher
from springtide.replicas.member.metric_poller import MetricPoller
from springtide.replicas.model.member import Member
from springtide.replicas.model.pod import PodStage
from springtide.replicas.model.status import ScalingStatus

OUTAGE_CAUSE: Final = "outage"
SCALING_CHECK_MS: Final = 900
"""A leader that is changing the count looks at each pass of its loop, which takes a second."""


class OutageTracker:
    def __init__(self, context: MemberContext) -> None:
        self._context = context
        self.state = RecoveryState()

    def record(self, source: OutageSource, *, is_unavailable: bool) -> None:
        """Record whether a source is available."""
        monotonic_ms = self._context.clocks.monotonic_ms()
        kind = SourceUnavailable if is_unavailable else SourceAvailable
        self._step(kind(source=source, monotonic_ms=monotonic_ms, cause=OUTAGE_CAUSE))

    async def check_distribution(
        self,
        status: ScalingStatus,
        members: tuple[Member, ...],
        *,
        indexes: dict[str, int],
        replicas: int | None,
        floor: int,
    ) -> None:
        """Compare the workload with the status and report mismatches."""
        clocks = self._context.clocks
        live = [member for member in members if member.is_alive and member.name in indexes]
        event = DistributionSeen(
            status=status,
            members=frozenset(indexes[member.name] for member in live),
            owners=frozenset(indexes[member.name] for member in live if member.is_target),
            now_ms=clocks.now_ms(),
            monotonic_ms=clocks.monotonic_ms(),
            cause=OUTAGE_CAUSE,
            replicas=replicas,
            floor=floor,
            down=self._context.down_indexes(),
            unstarted=sum(pod.stage < PodStage.RUNNING for pod in self._context.pods),
        )
        for mismatch in self._step(event):
            self._context.log("distribution_mismatch", is_fault=True, message=mismatch.message)
            await self._context.report(mismatch.message)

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
        poller: MetricPoller,
        labels: LabelPublisher,
        runner: DecisionRunner,
    ) -> None:
        self._context = context
        self._poller = poller
        self._labels = labels
        self._runner = runner
        self.outages = OutageTracker(context)
        self.coordinator = DeletionCoordinator(context)
        self._checked_ms: int | None = None

    async def collect(self, status: ScalingStatus | None) -> EvaluationDue:
        """Build the event for an evaluation now."""
        minimum = 0
        if follows_workload(self._context.settings) and not self._context.settings.leader_scales:
            minimum = await self._runner.autoscaler_minimum()
        if self._context.names_victims:
            self.coordinator.loads = await self._poller.member_loads()
        members, pods, is_current = (
            self._poller.members,
            self.coordinator.pods(),
            self._is_current(),
        )
        # A leader that sets the count compares the pods with the status before every step anyway.
        is_check_due = self.outages.state.is_due and not self._context.settings.leader_scales
        needs_replicas = status is None or is_check_due or self._context.names_victims
        replicas = await self._runner.replicas() if needs_replicas else None
        if status is not None and is_check_due:
            await self.outages.check_distribution(
                status,
                members,
                indexes=member_indexes(members),
                replicas=replicas,
                floor=self._protected(status),
            )
        clocks, down = self._context.clocks, self._context.down_indexes()
        due = EvaluationDue(
            values=self._poller.revalidate(),
            observed=max(observed_replicas(members), replicas or 0, 1),
            now_ms=clocks.now_ms(),
            monotonic_ms=clocks.monotonic_ms(),
            cause="interval",
            floor=self._floor(),
            holds=self._holds(members, status, down),
            are_victims_drained=self.coordinator.state.are_drained,
            down=down,
            highest_up=max(set(member_indexes(members).values()) - down, default=0),
        )
        if self._context.settings.leader_scales and not self._context.names_victims:
            due = replace(due, unavailable=frozenset(self._context.unavailable_since_ms) - down)
        if minimum > self._context.settings.limits.minimum:
            # The HPA would never delete a pod that is drained below its minimum.
            note = f"The HPA's minReplicas sets a floor of {minimum}."
            due = replace(due, floor=minimum, notes=(note,))
        if not self._context.names_victims:
            return due
        if status is None:
            # The first count excludes an update's surge.
            return replace(due, observed=replicas or len(pods))
        view = self.coordinator.observe(pods, status, replicas, is_current=is_current)
        if view.waits_for_update:
            due = replace(due, holds=(UPDATING, *due.holds))
        elif self.coordinator.hold:
            due = replace(due, notes=(*due.notes, self.coordinator.hold))
        # A pod that is down is the first victim, so it needs no pod in its place.
        return replace(due, down=frozenset(), deployment=view)

    def _is_current(self) -> bool:
        has_outage = OutageSource.STORE in self.outages.state.outage_since_ms
        return self._context.synced.is_set() and not has_outage

    def _protected(self, status: ScalingStatus) -> int:
        """Return the count that protection requires."""
        if self._context.names_victims:
            return self.coordinator.stateful_count(status) or 0
        return floor(self._labels.protection.records)

    def record_metrics_outage(self) -> None:
        """Record a metrics outage if every query failed."""
        results = [
            pull.last_poll for pull in self._poller.pulls.values() if pull.last_poll is not None
        ]
        if results:
            is_unavailable = all(polled.reading.error is not None for polled in results)
            self.outages.record(OutageSource.METRICS, is_unavailable=is_unavailable)

    def note_lost_pods(self, *, is_leader: bool) -> None:
        context = self._context
        if not is_leader:
            context.lost_pods.silent = frozenset()
        # A StatefulSet's pod may have state on its volume, which a restart recovers.
        may_lose = context.names_victims or not needs_records(context.settings)
        if may_lose and self._is_current():
            context.lost_pods.update(
                self._poller.members,
                now_ms=context.clocks.monotonic_ms(),
                timeout_ms=context.settings.unavailable_timeout_ms,
            )

    def expire_workload(self) -> None:
        """Let the next `check_workload` read the workload, however recent the last read is."""
        self._checked_ms = None

    async def check_workload(
        self, status: ScalingStatus | None, *, is_leader: bool
    ) -> DeploymentView | StatefulSetView | None:
        """Verify a Deployment's deletions, and return the workload for a leader to follow."""
        context = self._context
        is_following = is_leader and follows_workload(context.settings)
        if not (is_following or self.coordinator.is_enabled):
            return None
        now_ms = context.clocks.monotonic_ms()
        is_changing = status is not None and status.workload_replicas != status.expect
        is_scaling = is_following and context.settings.leader_scales and is_changing
        interval_ms = SCALING_CHECK_MS if is_scaling else CHECK_INTERVAL_MS
        if self._checked_ms is not None and now_ms - self._checked_ms < interval_ms:
            return None
        self._checked_ms = now_ms
        pods, is_current = self.coordinator.pods(), self._is_current()
        # Read after the pods, so that the count accounts for every deletion.
        replicas = await self._runner.replicas()
        if self.coordinator.is_enabled:
            await self.coordinator.verify(
                pods, status, replicas, is_leader=is_leader, is_current=is_current
            )
        if status is None or not is_current:
            return None
        if context.names_victims:
            return self.coordinator.observe(pods, status, replicas, is_current=True)
        if is_following and context.identity.has_ordinal and replicas:
            return StatefulSetView(replicas=replicas, floor=floor(self._labels.protection.records))
        return None

    def _holds(
        self, members: tuple[Member, ...], status: ScalingStatus | None, down: frozenset[int]
    ) -> tuple[str, ...]:
        if self._context.settings.leader_scales:
            # This leader asks each pod before it goes, so the others can drain while one is missing.
            return self.coordinator.state.holds
        offset_ms, indexes = self._poller.clock_offset_ms, member_indexes(members)
        live = [member.index for member in members if member.index is not None and member.is_alive]
        running = {indexes[member.name] for member in members if member.is_alive}
        expect = 0 if status is None else status.expect
        unavailable = running.intersection(self._context.unavailable_since_ms) - down
        has_stable_indexes = self._context.identity.has_ordinal or self._context.is_allocated
        return (
            *self.outages.state.holds,
            *self.coordinator.state.holds,
            *(gap_holds(live, down) if has_stable_indexes else ()),
            *loading_holds([index for index in unavailable if index <= expect]),
            *(clock_holds(offset_ms) if offset_ms is not None else ()),
        )

    def _floor(self) -> int:
        """With legacy rank slack, the floor is the leader's own rank; otherwise 0."""
        if self._context.identity.has_ordinal or self._context.settings.knobs.rank_slack == 0:
            return 0
        return self._labels.state.plan.index or 0


def observed_replicas(members: tuple[Member, ...]) -> int:
    """Return the member count or the highest index, whichever is larger."""
    return max([len(members), *(member.index for member in members if member.index is not None)])
