"""Builds snapshots from the controller's components, without blocking."""

from typing import Final

from springtide.replicas.engine.config import export_rules
from springtide.replicas.engine.export import (
    ExportedValues,
    ExportInput,
    exported_values,
    has_lingered,
)
from springtide.replicas.engine.phases import phase
from springtide.replicas.engine.protection import floor
from springtide.replicas.member.context import MemberContext
from springtide.replicas.member.decision_runner import DecisionRunner
from springtide.replicas.member.deletion_cost import DeletionCoordinator
from springtide.replicas.member.label_publisher import LabelPublisher
from springtide.replicas.member.leader import LeaderLoop
from springtide.replicas.member.metric_poller import MetricPoller, policy_snapshots
from springtide.replicas.member.snapshot import Snapshot
from springtide.replicas.member.store_watcher import StoreWatcher

NEVER_MS: Final = 1 << 62
"""The age of a status that was never confirmed."""


class SnapshotBuilder:
    def __init__(
        self,
        context: MemberContext,
        *,
        labelling: LabelPublisher,
        leading: LeaderLoop,
        following: StoreWatcher,
        pulls: MetricPoller,
        performing: DecisionRunner,
        coordinating: DeletionCoordinator,
    ) -> None:
        self._context = context
        self._labels = labelling
        self._leader = leading
        self._watcher = following
        self._poller = pulls
        self._runner = performing
        self._coordinator = coordinating

    def snapshot(self) -> Snapshot:
        context, labelling, leading = self._context, self._labels, self._leader
        settings, now_ms = context.settings, context.times.now_ms()
        state, status, following = labelling.state, leading.status, self._watcher
        performing = self._runner
        at = None if status is None else phase(status, now_ms, knobs=settings.knobs)
        exported = exported_values(export_rules(settings), self._seat())
        recorded = floor(labelling.protection.records)
        return Snapshot(
            name=context.identity.name,
            boot=context.boot,
            at_ms=now_ms,
            mode=settings.knobs.mode,
            is_enabled=settings.is_enabled,
            index=state.plan.index,
            has_ordinal=context.identity.has_ordinal,
            is_target=labelling.is_target,
            is_ready=labelling.is_ready,
            is_leader=leading.is_leader,
            is_stopping=state.plan.is_stopping,
            has_ready_check=context.checks.has_ready,
            has_stateful_check=context.checks.has_stateful,
            status=status,
            status_confirmed_ms=following.confirmed_ms,
            store_fault=following.away_why,
            phase=at,
            expected=exported.expect,
            stateful_index=self._stateful_index(exported, recorded=recorded),
            mask=exported.mask,
            overdue_ms=state.overdue_ms(now_ms),
            clock_offset_ms=self._poller.clock_offset_ms,
            leader=following.leader,
            suggestion_up=performing.shown.up,
            suggestion_down=performing.shown.down,
            why=performing.shown.why,
            next_evaluation_ms=self._next_evaluation_ms(now_ms),
            ordered=leading.state.ordered,
            floor=recorded,
            complaints=tuple(context.complaints),
            policies=policy_snapshots(self._poller),
            members=following.members,
            tally=context.tally(wrong_victims=self._coordinator.wrong_victims),
        )

    def has_lingered(self) -> bool:
        """Return whether a stopping member has exported zero long enough to be scraped."""
        return has_lingered(export_rules(self._context.settings), self._seat())

    def _seat(self) -> ExportInput:
        times, following = self._context.times, self._watcher
        now_ms = times.now_ms()
        confirmed_ms = following.confirmed_ms
        return ExportInput(
            now_ms=now_ms,
            labels=self._labels.state,
            status=self._leader.status,
            status_age_ms=NEVER_MS if confirmed_ms is None else max(0, now_ms - confirmed_ms),
            holds_lock=self._leader.is_leader,
            has_led=self._leader.has_led,
            has_ordinal=self._context.identity.has_ordinal,
            unready_ms=self._labels.unready_ms(),
            stateful_count=self._coordinator.stateful_count(following.members),
        )

    def _stateful_index(self, exported: ExportedValues, *, recorded: int) -> int | None:
        """Return the higher of this member's index and the highest protection record.

        Every member exports it, so the floor survives losing the leader and the highest member
        together.
        """
        own, pull = exported.stateful_index, self._context.settings.pull
        is_known = exported.status_age_ms <= pull.status_max_age_ms
        if own is None or self._coordinator.is_wanted or not is_known:
            return own
        return max(own, recorded)

    def _next_evaluation_ms(self, now_ms: int) -> int | None:
        due_ms = self._leader.next_evaluation_ms
        if due_ms is None:
            return None
        return now_ms + due_ms - self._context.times.steady_ms()
