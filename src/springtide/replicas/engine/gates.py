"""Decides when a member may gain its labels and when it must drop them.

A scale-down, a stop, a withdrawal and a planned shutdown each set a Target and a Ready deadline; the
earliest applies. A lost status never drains a member.
"""

import msgspec
from msgspec.structs import replace

from springtide.replicas.engine.label_messages import CheckResult, ChecksPolled
from springtide.replicas.engine.phases import is_reached
from springtide.replicas.model.limits import RoundSchedule
from springtide.replicas.model.status import ScalingStatus


class LabelRules(msgspec.Struct, frozen=True, kw_only=True):
    """Unless `follows_desired_count`, labels ignore it. `drains_all` drains every member.

    With `follows_victims`, a member is desired unless the status names it, whatever its index.
    """

    schedule: RoundSchedule = RoundSchedule()
    is_enabled: bool = True
    follows_desired_count: bool = True
    follows_victims: bool = False
    is_legacy: bool = False
    drains_all: bool = False
    is_ready_early: bool = False
    is_strict_time: bool = False
    slack: int = 0
    init_wait_ms: int = 60_000
    first_target_ms: int = 1_000


class LabelPlan(msgspec.Struct, frozen=True, kw_only=True):
    """The member's name, index, last status and scheduled stops.

    `added_in` is the generation of the round that last made it desired again.
    """

    booted_ms: int
    name: str = ""
    index: int | None = None
    status: ScalingStatus | None = None
    is_status_known: bool = False
    added_in: int | None = None
    stop_target_ms: int | None = None
    stop_ready_ms: int | None = None
    shutdown_ms: int | None = None
    withdrawal_ready_ms: int | None = None
    is_available: bool = True

    @property
    def is_withdrawn(self) -> bool:
        return self.withdrawal_ready_ms is not None

    @property
    def is_stopping(self) -> bool:
        return self.stop_target_ms is not None


class LabelGates(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The allowed label transitions."""

    may_be_target: bool
    may_be_ready: bool
    must_drop_target: bool
    must_drop_ready: bool
    ready_deadline_ms: int | None


def evaluate_gates(rules: LabelRules, plan: LabelPlan, checks: ChecksPolled) -> LabelGates:
    def is_past(at_ms: int | None) -> bool:
        if at_ms is None:
            return False
        return is_reached(at_ms, now_ms=checks.now_ms, is_strict=rules.is_strict_time)

    is_frozen = plan.status is not None and not plan.is_status_known
    is_staying = should_serve(rules, plan) and not plan.is_withdrawn
    target_deadline_ms = _earliest(_target_deadlines(rules, plan, is_frozen=is_frozen))
    ready_deadline_ms = _earliest(_ready_deadlines(rules, plan, is_frozen=is_frozen))
    passes_ready_check = checks.ready in {CheckResult.YES, CheckResult.ABSENT}
    return LabelGates(
        may_be_target=is_staying
        and plan.is_available
        and not is_frozen
        and is_past(_start_ms(rules, plan)),
        may_be_ready=is_staying
        and not is_frozen
        and passes_ready_check
        and is_past(_ready_ms(rules, plan, checks)),
        must_drop_target=is_past(target_deadline_ms) or not plan.is_available or plan.is_withdrawn,
        must_drop_ready=is_past(ready_deadline_ms),
        ready_deadline_ms=ready_deadline_ms,
    )


def with_status(rules: LabelRules, plan: LabelPlan, status: ScalingStatus) -> LabelPlan:
    updated = replace(plan, status=status, is_status_known=True)
    if _is_desired(rules, updated) and not _is_desired(rules, plan):
        return replace(updated, added_in=status.generation)
    return updated


def should_serve(rules: LabelRules, plan: LabelPlan) -> bool:
    """Return whether neither a scale-down nor a stop keeps the member out of service."""
    return _is_desired(rules, plan) and not plan.is_stopping and plan.shutdown_ms is None


def _is_desired(rules: LabelRules, plan: LabelPlan) -> bool:
    if not rules.is_enabled:
        return True
    if rules.drains_all:
        return False
    if not rules.follows_desired_count:
        return True
    if plan.index is None:
        return False
    return plan.status is None or not _is_surplus(rules, plan.status, plan.name, plan.index)


def _is_surplus(rules: LabelRules, status: ScalingStatus, name: str, index: int) -> bool:
    if rules.follows_victims:
        return name in status.victims
    return index > status.expect + rules.slack


def _is_outside_round(rules: LabelRules, plan: LabelPlan) -> bool:
    """Return whether no round adds or removes this member, as when it replaces a pod."""
    if rules.is_legacy or not _is_desired(rules, plan):
        return False
    if rules.follows_victims:
        return True
    if plan.status is None or plan.index is None:
        return False
    return plan.index <= plan.status.current and plan.added_in != plan.status.generation


def _start_ms(rules: LabelRules, plan: LabelPlan) -> int:
    first_ms = plan.booted_ms + rules.first_target_ms
    if plan.status is None or not rules.is_enabled:
        return first_ms
    if _is_outside_round(rules, plan):
        return min(first_ms, plan.status.start_ms)
    return plan.status.start_ms


def _ready_ms(rules: LabelRules, plan: LabelPlan, checks: ChecksPolled) -> int:
    if not rules.is_enabled:
        return plan.booted_ms + rules.first_target_ms
    init_end_ms = plan.booted_ms + rules.init_wait_ms
    if _is_outside_round(rules, plan):
        return init_end_ms if checks.ready is CheckResult.ABSENT else plan.booted_ms
    if plan.status is None:
        return init_end_ms
    if checks.ready is CheckResult.ABSENT:
        return max(plan.status.end_ms, init_end_ms)
    return plan.booted_ms if rules.is_ready_early else plan.status.end_ms


def _target_deadlines(rules: LabelRules, plan: LabelPlan, *, is_frozen: bool) -> list[int | None]:
    by_status = None
    if not _is_desired(rules, plan) and not is_frozen:
        by_status = _start_ms(rules, plan)
    return [by_status, plan.stop_target_ms, plan.shutdown_ms]


def _ready_deadlines(rules: LabelRules, plan: LabelPlan, *, is_frozen: bool) -> list[int | None]:
    by_status = None
    if not _is_desired(rules, plan) and not is_frozen:
        by_status = plan.status.end_ms if plan.status is not None else _start_ms(rules, plan)
    by_shutdown = None
    if plan.shutdown_ms is not None:
        by_shutdown = plan.shutdown_ms + rules.schedule.period_ms
    return [by_status, plan.stop_ready_ms, by_shutdown, plan.withdrawal_ready_ms]


def _earliest(times: list[int | None]) -> int | None:
    return min((at_ms for at_ms in times if at_ms is not None), default=None)
