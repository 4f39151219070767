"""Event handling of the executor state machine.

A desired state older than the applied generation is rejected. An action with an unknown outcome is
followed by an observation, and is not retried until its effect would be visible.
"""

from typing import assert_never

from msgspec.structs import replace

from springtide.replicas.engine.executor import messages
from springtide.replicas.engine.executor.reconcile import decide
from springtide.replicas.engine.executor.records import (
    ActionAttempt,
    ActionFailed,
    ActionResult,
    ActionTimedOut,
    DesiredStateRead,
    Event,
    ExecutionRules,
    ExecutorState,
    MembersObserved,
    ObservationFailed,
    Observe,
    ReportRejection,
    SaveGeneration,
    Scaled,
    Started,
    Stopped,
    Tick,
    Transition,
)
from springtide.replicas.model.execution import InstanceState, MemberInstance


def step(rules: ExecutionRules, state: ExecutorState, event: Event) -> Transition:
    match event:
        case DesiredStateRead():
            return _on_desired(state, event)
        case MembersObserved():
            return _on_observed(rules, state, event)
        case ObservationFailed(words=message):
            state = replace(state, is_looking=False, why=messages.observation_failed(message))
            return state, ()
        case Started() | Stopped() | Scaled() | ActionTimedOut() | ActionFailed():
            return _on_result(rules, state, event)
        case Tick():
            return _observe(state, messages.OBSERVE_AGAIN)
        case _:
            assert_never(event)


def _on_desired(state: ExecutorState, event: DesiredStateRead) -> Transition:
    generation = event.wish.generation
    if generation is not None and generation < state.generation:
        rejection = ReportRejection(messages.outdated(generation, state.generation))
        updated, commands = _observe(state, messages.OBSERVE_AGAIN)
        return updated, (rejection, *commands)
    state = replace(state, wish=event.wish, wished_ms=event.now_ms)
    if generation is None or generation == state.generation:
        return _observe(state, messages.OBSERVE_FIRST)
    updated, commands = _observe(replace(state, generation=generation), messages.OBSERVE_FIRST)
    return updated, (SaveGeneration(generation, messages.generation_applied(generation)), *commands)


def _on_observed(rules: ExecutionRules, state: ExecutorState, event: MembersObserved) -> Transition:
    state = replace(state, is_looking=False)
    is_stale = event.asked_ms < state.touched_ms
    if state.awaited or is_stale:
        return _observe(state, messages.OBSERVE_STALE)
    return decide(rules, apply_observation(rules, state, event), event.now_ms)


def _on_result(rules: ExecutionRules, state: ExecutorState, event: ActionResult) -> Transition:
    """Record a result, and observe once no other action is in flight."""
    index = event.desired if isinstance(event, Scaled) else event.index
    state = replace(state, awaited=state.awaited - {index}, touched_ms=event.now_ms)
    match event:
        case ActionTimedOut(words=message):
            state = _delay_retry(rules, state, index, event.now_ms)
            return _observe(
                replace(state, why=messages.outcome_unknown(index, message)),
                messages.OBSERVE_UNKNOWN,
            )
        case ActionFailed(words=message):
            state = _roll_back_stop(state, index)
            return _observe(
                replace(state, why=messages.failed(index, message)), messages.OBSERVE_AGAIN
            )
        case _:
            return _observe(state, messages.OBSERVE_RESULT)


def _observe(state: ExecutorState, why: str) -> Transition:
    if state.is_looking or state.awaited:
        return state, ()
    return replace(state, is_looking=True), (Observe(why),)


def _delay_retry(
    rules: ExecutionRules, state: ExecutorState, index: int, now_ms: int
) -> ExecutorState:
    last = state.attempts.get(index)
    retry_ms = max(now_ms + rules.settle_ms, 0 if last is None else last.again_ms)
    attempt = ActionAttempt(
        tries=1 if last is None else last.tries, at_ms=now_ms, again_ms=retry_ms
    )
    return replace(state, attempts={**state.attempts, index: attempt})


def _roll_back_stop(state: ExecutorState, index: int) -> ExecutorState:
    """Undo a failed stop. After a failed kill, the earlier stop stays pending."""
    stops = tuple(
        replace(stop, is_forced=False) if stop.index == index else stop
        for stop in state.stops
        if stop.index != index or stop.is_forced
    )
    return replace(state, stops=stops)


def apply_observation(
    rules: ExecutionRules, state: ExecutorState, event: MembersObserved
) -> ExecutorState:
    """Update the state from an observation.

    A Ready member that exits unexpectedly may have state that only it can recover. It stays desired
    until it has been running again for `steady_ms`.
    """
    nodes = event.observation.members
    present = {node.index: node for node in nodes}
    steady = {
        index for index, node in present.items() if _is_steady(rules, state, node, event.now_ms)
    }
    ended = {stop.index for stop in state.stops} - present.keys()
    lost = frozenset() if rules.by_number else (state.lost | _lost_members(state, present)) - steady
    return replace(
        state if rules.by_number else _track_unmanaged(state, frozenset(present)),
        nodes=nodes,
        unstarted=event.observation.unstarted,
        grown_ms=event.now_ms if _has_new_members(state, present) else state.grown_ms,
        stops=tuple(stop for stop in state.stops if stop.index in present),
        attempts=_unsettled(rules, state, steady | ended, len(nodes)),
        lost=frozenset(index for index in lost if index <= rules.most),
    )


def _track_unmanaged(state: ExecutorState, present: frozenset[int]) -> ExecutorState:
    """Find the members that run outside the executor.

    The source shows a member for a while after it has exited, so an index that was observed here
    stays managed until the source has dropped it.
    """
    alive = state.wish.alive
    if alive is None:
        return replace(state, managed=state.managed | present, unmanaged=state.unmanaged - present)
    managed = present | (state.managed & alive)
    return replace(state, managed=managed, unmanaged=alive - managed)


def _has_new_members(state: ExecutorState, present: dict[int, MemberInstance]) -> bool:
    return state.nodes is not None and bool(present.keys() - {node.index for node in state.nodes})


def _is_steady(
    rules: ExecutionRules, state: ExecutorState, node: MemberInstance, now_ms: int
) -> bool:
    last = state.attempts.get(node.index)
    is_new = last is not None and now_ms < last.at_ms + rules.steady_ms
    return node.state is InstanceState.RUNNING and not is_new


def _lost_members(state: ExecutorState, present: dict[int, MemberInstance]) -> frozenset[int]:
    """Return the Ready members that exited without being stopped."""
    stopping = {stop.index for stop in state.stops}
    return frozenset(
        node.index
        for node in state.nodes or ()
        if node.index not in present
        and node.index not in stopping
        and node.state is not InstanceState.STOPPING
        and node.index in (state.wish.ready or ())
    )


def _unsettled(
    rules: ExecutionRules, state: ExecutorState, settled: set[int], count: int
) -> dict[int, ActionAttempt]:
    if rules.by_number:
        return {number: attempt for number, attempt in state.attempts.items() if number != count}
    return {index: attempt for index, attempt in state.attempts.items() if index not in settled}
