"""Decides when a member may gain its labels and when it must drop them.

A scale-down, a stop and a planned shutdown each set a Target and a Ready deadline; the earliest
applies. A lost status never drains a member.
"""

import msgspec

from springtide.replicas.engine.label_messages import CheckResult, ChecksPolled
from springtide.replicas.engine.phases import is_reached
from springtide.replicas.model.limits import RoundSchedule
from springtide.replicas.model.status import ScalingStatus


class LabelRules(msgspec.Struct, frozen=True, kw_only=True):
    """Unless `is_led`, labels ignore the desired count. `do_all_drain` drains every member."""

    schedule: RoundSchedule = RoundSchedule()
    is_enabled: bool = True
    is_led: bool = True
    do_all_drain: bool = False
    is_ready_early: bool = False
    is_strict_time: bool = False
    slack: int = 0
    init_wait_ms: int = 60_000
    first_target_ms: int = 1_000


class LabelPlan(msgspec.Struct, frozen=True, kw_only=True):
    """The member's index, last status and scheduled stops."""

    booted_ms: int
    index: int | None = None
    status: ScalingStatus | None = None
    is_status_known: bool = False
    stop_target_ms: int | None = None
    stop_ready_ms: int | None = None
    shutdown_ms: int | None = None
    is_available: bool = True

    @property
    def is_stopping(self) -> bool:
        return self.stop_target_ms is not None


class LabelGates(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The allowed transitions; `ready_left_ms` is the deadline for dropping Ready."""

    may_be_target: bool
    may_be_ready: bool
    has_target_left: bool
    has_ready_left: bool
    ready_left_ms: int | None


def evaluate_gates(rules: LabelRules, plan: LabelPlan, look: ChecksPolled) -> LabelGates:
    def is_past(at_ms: int | None) -> bool:
        if at_ms is None:
            return False
        return is_reached(at_ms, now_ms=look.now_ms, is_strict=rules.is_strict_time)

    is_held = plan.status is not None and not plan.is_status_known
    stays = _is_desired(rules, plan) and not plan.is_stopping and plan.shutdown_ms is None
    target_left_ms = _earliest(_leaving_target(rules, plan, is_held=is_held))
    ready_left_ms = _earliest(_leaving_ready(rules, plan, is_held=is_held))
    passes_ready_check = look.ready in {CheckResult.YES, CheckResult.ABSENT}
    return LabelGates(
        may_be_target=stays
        and plan.is_available
        and not is_held
        and is_past(_start_ms(rules, plan)),
        may_be_ready=stays
        and not is_held
        and passes_ready_check
        and is_past(_ready_ms(rules, plan, look)),
        has_target_left=is_past(target_left_ms) or not plan.is_available,
        has_ready_left=is_past(ready_left_ms),
        ready_left_ms=ready_left_ms,
    )


def _is_desired(rules: LabelRules, plan: LabelPlan) -> bool:
    if not rules.is_enabled:
        return True
    if rules.do_all_drain:
        return False
    if not rules.is_led:
        return True
    if plan.index is None:
        return False
    return plan.status is None or plan.index <= plan.status.expect + rules.slack


def _start_ms(rules: LabelRules, plan: LabelPlan) -> int:
    if plan.status is None or not rules.is_enabled:
        return plan.booted_ms + rules.first_target_ms
    return plan.status.start_ms


def _ready_ms(rules: LabelRules, plan: LabelPlan, checks: ChecksPolled) -> int:
    if not rules.is_enabled:
        return plan.booted_ms + rules.first_target_ms
    waited_ms = plan.booted_ms + rules.init_wait_ms
    if plan.status is None:
        return waited_ms
    if checks.ready is CheckResult.ABSENT:
        return max(plan.status.end_ms, waited_ms)
    return plan.booted_ms if rules.is_ready_early else plan.status.end_ms


def _leaving_target(rules: LabelRules, plan: LabelPlan, *, is_held: bool) -> list[int | None]:
    by_status = None
    if not _is_desired(rules, plan) and not is_held:
        by_status = _start_ms(rules, plan)
    return [by_status, plan.stop_target_ms, plan.shutdown_ms]


def _leaving_ready(rules: LabelRules, plan: LabelPlan, *, is_held: bool) -> list[int | None]:
    by_status = None
    if not _is_desired(rules, plan) and not is_held:
        by_status = plan.status.end_ms if plan.status is not None else _start_ms(rules, plan)
    by_shutdown = None
    if plan.shutdown_ms is not None:
        by_shutdown = plan.shutdown_ms + rules.schedule.period_ms
    return [by_status, plan.stop_ready_ms, by_shutdown]


def _earliest(times: list[int | None]) -> int | None:
    return min((each for each in times if each is not None), default=None)
