"""State machine for a member's labels: Target (takes new state) and Ready (may serve).

Target is set first and dropped first. Ready stays while the stateful check is true or unknown.
While the status is unknown, only a stop or a withdrawal changes the labels.
The application moves the state itself.
"""

from typing import TypeAlias, assert_never

import msgspec
from msgspec.structs import replace

from springtide.replicas.engine.gates import (
    LabelGates,
    LabelPlan,
    LabelRules,
    evaluate_gates,
    with_status,
)
from springtide.replicas.engine.label_messages import (
    AvailabilityChanged,
    CheckResult,
    ChecksPolled,
    Command,
    Drained,
    Event,
    IndexKnown,
    NotifyReady,
    NotifyTarget,
    Protect,
    PublishLabels,
    ShutdownPlanned,
    StatusKnown,
    StatusLost,
    StopRequested,
    WarnUnprotected,
    WithdrawalBegan,
)


class LabelState(msgspec.Struct, frozen=True, kw_only=True):
    """`protected_index` is the index of this member's protection record."""

    plan: LabelPlan
    is_target: bool = False
    is_ready: bool = False
    has_warned: bool = False
    overdue_since_ms: int | None = None
    protected_index: int | None = None

    @property
    def stateful_index(self) -> int:
        """The member's index while it is Ready, otherwise 0.

        A member that lost its index keeps exporting that of its protection record.
        """
        return (self.plan.index or self.protected_index or 0) if self.is_ready else 0

    def overdue_ms(self, now_ms: int) -> int:
        """Return how long the member has held state past its drain deadline."""
        return 0 if self.overdue_since_ms is None else max(0, now_ms - self.overdue_since_ms)


Transition: TypeAlias = tuple[LabelState, tuple[Command, ...]]


def step(rules: LabelRules, state: LabelState, event: Event) -> Transition:
    """Apply an event. Labels change only on `ChecksPolled`, and one at a time."""
    match event:
        case ChecksPolled():
            return _on_poll(rules, state, event)
        case IndexKnown(index=index):
            return _set_index(state, index)
        case StatusKnown(status=status):
            plan = with_status(rules, state.plan, status)
        case StatusLost():
            plan = replace(state.plan, is_status_known=False)
        case ShutdownPlanned(at_ms=at_ms):
            plan = replace(state.plan, shutdown_ms=at_ms)
        case AvailabilityChanged(is_available=is_available):
            plan = replace(state.plan, is_available=is_available)
        case StopRequested():
            plan = _plan_stop(rules, state.plan, event)
        case WithdrawalBegan():
            plan = _plan_withdrawal(state.plan, event)
        case _:
            assert_never(event)
    return _with_plan(state, plan), ()


def _with_plan(state: LabelState, plan: LabelPlan) -> LabelState:
    return replace(state, plan=plan)


def _set_index(state: LabelState, index: int | None) -> Transition:
    """Change the index. A Ready member protects the new one before releasing the old."""
    old = state.protected_index
    state = _with_plan(state, replace(state.plan, index=index))
    if not state.is_ready or index is None or index == old:
        return state, ()
    released = (Drained(old),) if old is not None else ()
    return replace(state, protected_index=index), (Protect(index), *released)


def _plan_stop(rules: LabelRules, plan: LabelPlan, event: StopRequested) -> LabelPlan:
    """Add the stop's deadlines to the plan; of several stops, the earliest apply."""
    is_gradual = event.is_prestop and rules.is_enabled
    target_offset_ms = event.target_offset_ms
    if target_offset_ms is None:
        target_offset_ms = rules.schedule.start_delay_ms if is_gradual else 0
    ready_offset_ms = event.ready_offset_ms
    if ready_offset_ms is None:
        ready_offset_ms = rules.schedule.period_ms if is_gradual else 0
    target_ms = event.now_ms + target_offset_ms
    ready_ms = target_ms + ready_offset_ms
    if plan.stop_target_ms is not None and plan.stop_ready_ms is not None:
        target_ms = min(target_ms, plan.stop_target_ms)
        ready_ms = min(ready_ms, plan.stop_ready_ms)
    return replace(plan, stop_target_ms=target_ms, stop_ready_ms=ready_ms)


def _plan_withdrawal(plan: LabelPlan, event: WithdrawalBegan) -> LabelPlan:
    """A second hook keeps the deadline of the first."""
    if plan.is_withdrawn:
        return plan
    return replace(plan, withdrawal_ready_ms=event.ready_ms)


def _on_poll(rules: LabelRules, state: LabelState, checks: ChecksPolled) -> Transition:
    gates = evaluate_gates(rules, state.plan, checks)
    if state.is_target and gates.must_drop_target:
        return _set_target(state, is_target=False)
    if not state.is_target and gates.may_be_target:
        return _set_target(state, is_target=True)
    if state.is_ready and not state.is_target and gates.must_drop_ready:
        return _leave_ready(state, checks, gates)
    state = replace(state, overdue_since_ms=None) if not gates.must_drop_ready else state
    if not state.is_ready and state.is_target and gates.may_be_ready:
        return _enter_ready(state)
    return state, ()


def _set_target(state: LabelState, *, is_target: bool) -> Transition:
    state = replace(state, is_target=is_target)
    return state, (_labels(state), NotifyTarget(is_target))


def _enter_ready(state: LabelState) -> Transition:
    index = state.plan.index
    state = replace(state, is_ready=True, overdue_since_ms=None, protected_index=index)
    protection = (Protect(index),) if index is not None else ()
    # Write the record first, so that a member never serves without one.
    return state, (*protection, _labels(state), NotifyReady(is_ready=True))


def _leave_ready(state: LabelState, checks: ChecksPolled, gates: LabelGates) -> Transition:
    if checks.stateful in {CheckResult.YES, CheckResult.UNKNOWN}:
        since_ms = gates.ready_deadline_ms
        return replace(state, overdue_since_ms=since_ms), ()
    protected = state.protected_index
    warning = () if checks.stateful is CheckResult.NO or state.has_warned else (WarnUnprotected(),)
    state = replace(
        state,
        is_ready=False,
        has_warned=state.has_warned or bool(warning),
        overdue_since_ms=None,
        protected_index=None,
    )
    drained = (Drained(protected),) if protected is not None else ()
    return state, (*warning, _labels(state), NotifyReady(is_ready=False), *drained)


def _labels(state: LabelState) -> PublishLabels:
    return PublishLabels(is_target=state.is_target, is_ready=state.is_ready)
