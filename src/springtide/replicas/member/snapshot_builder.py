"""Builds snapshots from the controller's components, without blocking."""

from typing import Final

from springtide.replicas.engine.config import export_rules, needs_records
from springtide.replicas.engine.export import (
    ExportedValues,
    ExportInput,
    exported_values,
    has_lingered,
    undrained_members,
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
        labels: LabelPublisher,
        leader: LeaderLoop,
        watcher: StoreWatcher,
        poller: MetricPoller,
        runner: DecisionRunner,
        coordinator: DeletionCoordinator,
    ) -> None:
        self._context = context
        self._labels = labels
        self._leader = leader
        self._watcher = watcher
        self._poller = poller
        self._runner = runner
        self._coordinator = coordinator

    def snapshot(self) -> Snapshot:
        context, labels, leader = self._context, self._labels, self._leader
        settings, now_ms = context.settings, context.clocks.now_ms()
        state, status, watcher = labels.state, leader.status, self._watcher
        runner = self._runner
        round_phase = None if status is None else phase(status, now_ms, knobs=settings.knobs)
        exported = exported_values(export_rules(settings), self._export_input())
        recorded = floor(labels.protection.records) if needs_records(settings) else 0
        return Snapshot(
            name=context.identity.name,
            boot=context.boot,
            at_ms=now_ms,
            mode=settings.knobs.mode,
            is_enabled=settings.is_enabled,
            index=state.plan.index,
            has_ordinal=context.identity.has_ordinal,
            is_target=labels.is_target,
            is_ready=labels.is_ready,
            is_leader=leader.is_leader,
            is_stopping=state.plan.is_stopping,
            has_ready_check=context.checks.has_ready,
            has_stateful_check=context.checks.has_stateful,
            status=status,
            status_confirmed_ms=watcher.confirmed_ms,
            store_fault=watcher.outage_reason,
            phase=round_phase,
            expected=exported.expect,
            stateful_index=self._stateful_index(exported, recorded=recorded),
            mask=exported.mask,
            overdue_ms=state.overdue_ms(now_ms),
            clock_offset_ms=self._poller.clock_offset_ms,
            leader=watcher.leader,
            suggestion_up=runner.last_evaluation.up,
            suggestion_down=runner.last_evaluation.down,
            why=runner.last_evaluation.why,
            next_evaluation_ms=self._next_evaluation_ms(now_ms),
            ordered=leader.state.override,
            floor=recorded,
            complaints=tuple(context.problems),
            policies=policy_snapshots(self._poller),
            members=watcher.members,
            tally=context.counters(wrong_victims=self._coordinator.wrong_victims),
            is_starting=labels.is_starting,
            is_frozen=leader.is_leader and bool(self._coordinator.state.wrong_victims),
            is_held=leader.is_leader
            and (runner.last_evaluation.is_held or bool(self._coordinator.hold)),
            workload_floor=self._workload_floor(exported, recorded=recorded),
        )

    def has_lingered(self) -> bool:
        """Return whether a stopping member has exported zero long enough to be scraped."""
        return has_lingered(export_rules(self._context.settings), self._export_input())

    def _export_input(self) -> ExportInput:
        clocks, watcher = self._context.clocks, self._watcher
        now_ms = clocks.now_ms()
        confirmed_ms = watcher.confirmed_ms
        return ExportInput(
            now_ms=now_ms,
            labels=self._labels.state,
            status=self._leader.status,
            status_age_ms=NEVER_MS if confirmed_ms is None else max(0, now_ms - confirmed_ms),
            holds_lock=self._leader.is_leader,
            has_led=self._leader.has_led,
            has_ordinal=self._context.identity.has_ordinal,
            unready_ms=self._labels.unready_ms(),
            stateful_count=self._coordinator.stateful_count(self._leader.status),
        )

    def _stateful_index(self, exported: ExportedValues, *, recorded: int) -> int | None:
        """Return the higher of this member's index and the highest protection record.

        Every member exports it, so the floor survives losing the leader and the highest member
        together.
        """
        own, pull = exported.stateful_index, self._context.settings.pull
        is_fresh = exported.status_age_ms <= pull.status_max_age_ms
        if own is None or self._coordinator.is_enabled or not is_fresh:
            return own
        return max(own, recorded)

    def _workload_floor(self, exported: ExportedValues, *, recorded: int) -> int | None:
        """Return a floor that holds even if no other member is scraped."""
        context, watcher, own = self._context, self._watcher, exported.stateful_index
        is_fresh = exported.status_age_ms <= context.settings.pull.status_max_age_ms
        if own is None or not is_fresh or watcher.outage_reason or not context.synced.is_set():
            return None
        lost = context.lost_pods.among(watcher.members)
        undrained = undrained_members(watcher.members, lost)
        if context.identity.name in lost:
            own = 0
        if not self._coordinator.is_enabled:
            return max(own, recorded, *(member.index or 0 for member in undrained))
        limit = self._coordinator.floor_max(self._leader.status)
        return None if limit is None else min(len(undrained), limit)

    def _next_evaluation_ms(self, now_ms: int) -> int | None:
        due_ms = self._leader.next_evaluation_ms
        if due_ms is None:
            return None
        return now_ms + due_ms - self._context.clocks.monotonic_ms()
