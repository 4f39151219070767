"""State machine that turns decisions into conditional status writes.

After a conflict the writer rereads the status instead of retrying. Only a scale-up may preempt a
running round. A pending scale-down is cancelled if its inputs stay unknown.
A deleted status is restored from the last known one.
"""

from typing import Final, TypeAlias, assert_never

import msgspec
from msgspec.structs import replace

from springtide.replicas.engine.deployment.plan import LoadCount, plan_deployment
from springtide.replicas.engine.deployment.view import DeploymentView
from springtide.replicas.engine.low_loads import are_same
from springtide.replicas.engine.phases import (
    RoundDecision,
    RoundPhase,
    cancel_round,
    current_replicas,
    finish_round,
    is_due,
    phase,
    reschedule_round,
    start_round,
)
from springtide.replicas.engine.round_config import RoundConfig
from springtide.replicas.engine.round_messages import (
    Command,
    Decided,
    Event,
    LeadershipStarted,
    NotWritten,
    PrimeWindows,
    PutStatus,
    ReadStatus,
    ReportProblem,
    Rescheduled,
    ResumeWindows,
    StatusSeen,
    StatusUnreadable,
    WorkloadSeen,
    Written,
)
from springtide.replicas.engine.status_checks import status_problem
from springtide.replicas.engine.workload_changes import follow_stateful_set
from springtide.replicas.model.limits import RoundSchedule
from springtide.replicas.model.status import ScalingStatus

_SECOND_MS: Final = 1000
ABSENT: Final = 0
"""The revision of a missing status."""


class RoundState(msgspec.Struct, frozen=True, kw_only=True):
    """The last valid status, its revision, and any write in flight."""

    status: ScalingStatus | None = None
    revision: int = ABSENT
    writing: ScalingStatus | None = None
    is_reading: bool = False
    is_unreadable: bool = False
    unknown_since_ms: int | None = None
    rejected_generation: int = -1


Transition: TypeAlias = tuple[RoundState, tuple[Command, ...]]


def step(config: RoundConfig, state: RoundState, event: Event) -> Transition:
    match event:
        case StatusSeen() | StatusUnreadable():
            return _on_store_event(config, state, event)
        case Decided():
            return _on_decision(config, state, event)
        case WorkloadSeen():
            return _on_workload(config, state, event)
        case Rescheduled(schedule=schedule, now_ms=now_ms):
            return _reschedule(state, schedule, now_ms)
        case Written(revision=revision):
            status = state.writing or state.status
            return _on_written(state, status, revision), ()
        case NotWritten() | LeadershipStarted():
            return replace(state, writing=None, is_reading=True), (ReadStatus(),)
        case _:
            assert_never(event)


def _on_store_event(
    config: RoundConfig, state: RoundState, event: StatusSeen | StatusUnreadable
) -> Transition:
    if isinstance(event, StatusUnreadable):
        return _on_unreadable(state, event)
    return _on_status(config, state, event)


def _on_workload(config: RoundConfig, state: RoundState, event: WorkloadSeen) -> Transition:
    status, view, now_ms = state.status, event.view, event.now_ms
    # The next evaluation restores a lost status.
    if status is None or _is_busy(state) or state.revision == ABSENT or state.is_unreadable:
        return state, ()
    if isinstance(view, DeploymentView):
        plan = plan_deployment(config, view, status, None, now_ms=now_ms)
        state, commands = _put_changed(state, plan.status, decided=status.expect, now_ms=now_ms)
        return state, (*commands, plan)
    followed = follow_stateful_set(status, view, config.limits, config.schedule, now_ms=now_ms)
    return _put_changed(state, followed, decided=status.expect, now_ms=now_ms)


def _put_changed(
    state: RoundState, status: ScalingStatus, *, decided: int, now_ms: int
) -> Transition:
    if status == state.status:
        return state, ()
    status = replace(status, written_ms=now_ms)
    if status.expect <= decided:
        return _put(state, status)
    # An adopted count lasts for at least a scale-down window.
    state, commands = _put(state, replace(status, low_loads=()))
    return state, (*commands, PrimeWindows(status.expect))


def _reschedule(state: RoundState, schedule: RoundSchedule, now_ms: int) -> Transition:
    if state.status is None or _is_busy(state):
        return state, ()
    return _put(state, reschedule_round(state.status, schedule, now_ms=now_ms))


def _on_written(state: RoundState, status: ScalingStatus | None, revision: int) -> RoundState:
    return replace(state, status=status, revision=revision, writing=None, is_unreadable=False)


def _on_status(config: RoundConfig, state: RoundState, event: StatusSeen) -> Transition:
    stored, last = event.status, state.status
    if stored is None:
        primed = (PrimeWindows(last.expect),) if state.is_reading and last is not None else ()
        absent = replace(state, revision=ABSENT, is_reading=False, is_unreadable=False)
        return absent, primed
    if event.revision < state.revision:
        return state, ()
    problem = status_problem(stored, limits=config.limits, now_ms=event.now_ms)
    is_absent = state.revision == ABSENT
    if not problem and last is not None and not is_absent and stored.generation < last.generation:
        problem = f"Its generation went back from {last.generation} to {stored.generation}."
    if problem:
        message = f"The stored status is invalid: {problem} Using the last valid one."
        rejected = max(state.rejected_generation, stored.generation)
        state = replace(state, revision=event.revision, is_reading=False)
        return replace(state, rejected_generation=rejected), (ReportProblem(message),)
    was_reading = state.is_reading
    state = replace(
        state, status=stored, revision=event.revision, is_reading=False, is_unreadable=False
    )
    return state, (ResumeWindows(),) if was_reading else ()


def _on_unreadable(state: RoundState, event: StatusUnreadable) -> Transition:
    if event.revision < state.revision:
        return state, ()
    message = f"The stored status cannot be read: {event.why} Using the last valid one."
    primed: tuple[Command, ...] = ()
    if state.is_reading and state.status is not None:
        primed = (PrimeWindows(state.status.expect),)
    state = replace(state, revision=event.revision, is_reading=False, is_unreadable=True)
    return state, (ReportProblem(message), *primed)


def _on_decision(config: RoundConfig, state: RoundState, event: Decided) -> Transition:
    state = replace(state, unknown_since_ms=_unknown_since(state, event))
    if _is_busy(state):
        return state, ()
    status = state.status
    if status is None:
        return _seed_status(state, event)
    if state.revision == ABSENT or state.is_unreadable:
        generation = status.generation + 1
        if state.revision == ABSENT:
            generation = _generation_after(status, event.now_ms)
        restored = replace(status, generation=generation, written_ms=event.now_ms)
        return _put(state, restored)
    if event.deployment is not None:
        return _on_deployment_decision(config, state, status, event, event.deployment)
    status = _with_low_loads(_next_status(config, state, status, event) or status, event)
    return _put_changed(state, status, decided=status.expect, now_ms=event.now_ms)


def _with_low_loads(status: ScalingStatus, event: Decided) -> ScalingStatus:
    low_loads = tuple(low for low in event.low_loads if low.replicas < status.expect)
    return status if are_same(status.low_loads, low_loads) else replace(status, low_loads=low_loads)


def _on_deployment_decision(
    config: RoundConfig,
    state: RoundState,
    status: ScalingStatus,
    event: Decided,
    view: DeploymentView,
) -> Transition:
    load: LoadCount | None = LoadCount(event.replicas, event.why)
    if _should_cancel(config, state, status, event):
        status, load = cancel_round(status, now_ms=event.now_ms), None
    plan = plan_deployment(config, view, status, load, now_ms=event.now_ms)
    decided = max(status.expect, event.replicas)
    status = _with_low_loads(plan.status, event)
    state, commands = _put_changed(state, status, decided=decided, now_ms=event.now_ms)
    return state, (*commands, plan)


def _seed_status(state: RoundState, event: Decided) -> Transition:
    """Write the initial status from the member count, regardless of load."""
    observed = max(1, event.observed)
    why = f"Initial status from {observed} observed members."
    decision = RoundDecision(current=observed, expect=observed, why=why)
    first = start_round(None, decision, RoundSchedule(), now_ms=event.now_ms)
    first = replace(first, generation=_generation_after(None, event.now_ms))
    state, commands = _put(state, first)
    return state, (*commands, PrimeWindows(observed))


def _generation_after(status: ScalingStatus | None, now_ms: int) -> int:
    """Return a generation higher than any before, even if the store lost its data.

    Generations start at the Unix time in seconds and increase far less than once per second, so the
    clock is always ahead.
    """
    last = status.generation if status is not None else 0
    return max(last + 1, now_ms // _SECOND_MS)


def _next_status(
    config: RoundConfig, state: RoundState, status: ScalingStatus, event: Decided
) -> ScalingStatus | None:
    now_ms, knobs = event.now_ms, config.knobs
    round_phase = phase(status, now_ms, knobs=knobs)
    if round_phase is RoundPhase.DONE and event.replicas == status.expect:
        return finish_round(status, now_ms=now_ms) if status.current != status.expect else None
    if round_phase is not RoundPhase.DONE and _should_cancel(config, state, status, event):
        return cancel_round(status, now_ms=now_ms)
    preempts = knobs.preempt_up and event.replicas > status.expect
    if not preempts and event.are_victims_drained and is_due(status, now_ms, knobs=knobs):
        return finish_round(status, now_ms=now_ms)
    if not (preempts or round_phase is RoundPhase.DONE):
        return None
    # Drained pods that are needed again take state during the round, so the HPA must keep them.
    existing = min(event.replicas, status.workload_replicas or 0)
    current = max(current_replicas(status, now_ms, knobs=knobs), existing)
    decision = RoundDecision(current=current, expect=event.replicas, why=event.why)
    return start_round(status, decision, config.schedule, now_ms=now_ms)


def _should_cancel(
    config: RoundConfig, state: RoundState, status: ScalingStatus, event: Decided
) -> bool:
    since_ms = state.unknown_since_ms
    if since_ms is None or config.cancel_after_ms <= 0 or status.expect >= status.current:
        return False
    is_pending = phase(status, event.now_ms, knobs=config.knobs) is RoundPhase.PENDING
    is_expired = event.now_ms - since_ms > config.cancel_after_ms
    return is_pending and is_expired and event.replicas <= status.expect


def _unknown_since(state: RoundState, event: Decided) -> int | None:
    if not event.is_down_unknown:
        return None
    return state.unknown_since_ms if state.unknown_since_ms is not None else event.now_ms


def _is_busy(state: RoundState) -> bool:
    return state.writing is not None or state.is_reading


def _put(state: RoundState, status: ScalingStatus) -> Transition:
    """Write a status, with a generation above that of any rejected one."""
    if status.generation <= state.rejected_generation:
        status = replace(status, generation=state.rejected_generation + 1)
    return replace(state, writing=status), (PutStatus(status, state.revision),)
