"""Chooses the executor's next actions: start missing members, then stop surplus ones.

A member is never stopped if it is Ready or at or below the floor, or while either is unknown.
"""

from collections.abc import Iterable, Sequence

from msgspec.structs import replace

from springtide.base.backoff import backoff_delay
from springtide.replicas.engine.executor import messages
from springtide.replicas.engine.executor.records import (
    DOUBLINGS_MAX,
    STARTS_MAX,
    ActionAttempt,
    DesiredState,
    ExecutionRules,
    ExecutorAction,
    ExecutorPhase,
    ExecutorState,
    Kill,
    PendingStop,
    ScaleTo,
    Start,
    StopGracefully,
    Transition,
)
from springtide.replicas.model.execution import InstanceState, MemberInstance, ScaleRequest


def decide(rules: ExecutionRules, state: ExecutorState, now_ms: int) -> Transition:
    """Return the actions that are due, and the state with an explanation."""
    state = _expire_desired(rules, state, now_ms)
    target, nodes = state.wish, state.nodes or ()
    if target.generation is None or target.expect is None or target.expect < 1:
        return _keep_last_count(rules, replace(state, desired=None), now_ms)
    desired = needed = _desired(rules, state, target.expect)
    if target.floor is None:
        needed = _clamp(rules, max(needed, state.last_count))
    if now_ms < state.recovering_until_ms:
        needed = max(needed, state.recovering)
    state = replace(state, desired=desired, last_count=_count_to_keep(rules, state, needed))
    missing, _ = _diff(rules, nodes, needed)
    _, has_surplus = _diff(rules, nodes, desired)
    if missing:
        state, starts = _scale_up(rules, state, missing, now_ms)
        # A member that keeps crashing must not keep the drained ones above it.
        if starts or not has_surplus or rules.by_number:
            return state, starts
    if has_surplus:
        return _scale_down(rules, replace(state, phase=ExecutorPhase.DRAINING), now_ms)
    return replace(state, phase=ExecutorPhase.STEADY, why=messages.steady(target, desired)), ()


def _keep_last_count(rules: ExecutionRules, state: ExecutorState, now_ms: int) -> Transition:
    """Start the minimum and the members that ran before: only members can produce a count."""
    nodes = state.nodes or ()
    count = _clamp(rules, state.last_count)
    missing, _ = _diff(rules, nodes, count)
    if not missing:
        why = messages.desired_unknown(state.wish, len(nodes))
        return replace(state, phase=ExecutorPhase.STEADY, why=why), ()
    state = replace(state, recovering=count, recovering_until_ms=now_ms + rules.steady_ms)
    return _scale_up(rules, state, missing, now_ms)


def _count_to_keep(rules: ExecutionRules, state: ExecutorState, desired: int) -> int:
    """Return the highest index that is desired or not known to have drained."""
    nodes = state.nodes or ()
    if nodes and _reason_to_keep(rules, state, nodes[-1], nodes):
        return max(desired, len(nodes) if rules.by_number else nodes[-1].index)
    return desired


def _diff(
    rules: ExecutionRules, nodes: Sequence[MemberInstance], desired: int
) -> tuple[list[int], bool]:
    """Return the missing indexes, and whether there are surplus members."""
    if rules.by_number:
        return list(range(len(nodes) + 1, desired + 1)), len(nodes) > desired
    present = {node.index for node in nodes}
    missing = [index for index in range(1, desired + 1) if index not in present]
    return missing, any(index > desired for index in present)


def _expire_desired(rules: ExecutionRules, state: ExecutorState, now_ms: int) -> ExecutorState:
    if now_ms - state.wished_ms <= rules.wish_ms_max or state.wish.generation is None:
        return state
    return replace(state, wish=DesiredState(why=messages.expired(rules.wish_ms_max)))


def _desired(rules: ExecutionRules, state: ExecutorState, expect: int) -> int:
    return _clamp(rules, max(expect, state.wish.floor or 0, *state.lost))


def _clamp(rules: ExecutionRules, count: int) -> int:
    return max(rules.least, min(rules.most, count))


def _scale_up(
    rules: ExecutionRules, state: ExecutorState, missing: Sequence[int], now_ms: int
) -> Transition:
    state = replace(state, phase=ExecutorPhase.GROWING)
    if rules.by_number:
        return _scale_to(rules, state, missing[-1], now_ms)
    startable = [index for index in missing if index not in state.unmanaged]
    if not startable:
        return replace(state, why=messages.unmanaged(missing)), ()
    due = [index for index in startable if not _is_backing_off(state, index, now_ms)][:STARTS_MAX]
    why = messages.scaling_up(state, due)
    if not due:
        return replace(state, why=why), ()
    return _issue(rules, state, [Start(index, why) for index in due], now_ms)


def _scale_to(rules: ExecutionRules, state: ExecutorState, number: int, now_ms: int) -> Transition:
    target, count = state.wish, len(state.nodes or ())
    if _is_backing_off(state, number, now_ms):
        return replace(state, why=messages.awaiting_effect(number, count)), ()
    protected = (target.ready or frozenset()) | set(range(1, min(target.floor or 0, count) + 1))
    request = ScaleRequest(
        generation=state.generation, desired=number, current=count, keep=tuple(sorted(protected))
    )
    why = messages.scaled(state, number, count)
    return _issue(rules, state, [ScaleTo(request, why)], now_ms)


def _scale_down(rules: ExecutionRules, state: ExecutorState, now_ms: int) -> Transition:
    nodes = state.nodes or ()
    node = nodes[-1]
    reason = _reason_to_keep(rules, state, node, nodes)
    if not reason and now_ms < state.recovering_until_ms and node.index <= state.recovering:
        reason = messages.RECOVERING
    if reason:
        return replace(state, why=reason), ()
    stopping = [member for member in nodes if member.state is InstanceState.STOPPING]
    if rules.by_number:
        if stopping:
            return replace(state, why=messages.leaving(stopping[0].index)), ()
        return _scale_to(rules, state, len(nodes) - 1, now_ms)
    other_stops = [stop for stop in state.stops if stop.index != node.index]
    others_stopping = [member for member in stopping if member.index != node.index]
    if other_stops or others_stopping:
        index = (other_stops or others_stopping)[0].index
        return replace(state, why=messages.leaving(index)), ()
    pending = next((stop for stop in state.stops if stop.index == node.index), None)
    if pending is None:
        return _request_stop(rules, state, node.index, now_ms)
    return _await_stop(rules, state, node, pending, now_ms)


def _reason_to_keep(
    rules: ExecutionRules,
    state: ExecutorState,
    node: MemberInstance,
    nodes: tuple[MemberInstance, ...],
) -> str:
    """Return why the highest member must not be stopped, or an empty string."""
    target = state.wish
    if target.floor is None or target.ready is None:
        return messages.floor_unknown(target)
    if node.index <= target.floor:
        return messages.floor_above_max(node.index, target.floor, rules.most)
    if node.index in target.ready:
        return messages.serving(node.index)
    active = sum(member.state is not InstanceState.STOPPING for member in nodes)
    active += len(state.unmanaged) - state.unstarted
    if rules.checks_members and target.spoken is not None and target.spoken < active:
        return messages.reports_missing(target.spoken, active)
    if state.wished_ms <= state.grown_ms:
        return messages.NEW_MEMBER
    return ""


def _request_stop(
    rules: ExecutionRules, state: ExecutorState, index: int, now_ms: int
) -> Transition:
    if _is_backing_off(state, index, now_ms):
        return replace(state, why=messages.stop_later(index)), ()
    stop = PendingStop(index=index, since_ms=now_ms)
    state = replace(state, stops=(*state.stops, stop))
    action = StopGracefully(index, messages.stopping(state, index))
    return _issue(rules, state, [action], now_ms)


def _await_stop(
    rules: ExecutionRules,
    state: ExecutorState,
    node: MemberInstance,
    pending: PendingStop,
    now_ms: int,
) -> Transition:
    """Wait for a stopping member; repeat an ineffective stop, or kill it if configured."""
    since_ms, force_ms = now_ms - pending.since_ms, rules.force_after_ms
    if force_ms is not None and since_ms >= force_ms and not pending.is_forced:
        stops = tuple(
            replace(stop, is_forced=True) if stop is pending else stop for stop in state.stops
        )
        kill = Kill(node.index, messages.forced(node.index, since_ms))
        return _issue(rules, replace(state, stops=stops), [kill], now_ms)
    if node.state is not InstanceState.STOPPING and not _is_backing_off(state, node.index, now_ms):
        action = StopGracefully(node.index, messages.stopping(state, node.index))
        return _issue(rules, state, [action], now_ms)
    is_overdue = since_ms >= rules.grace_ms
    return replace(state, why=messages.leaving(node.index, overdue_ms=since_ms * is_overdue)), ()


def _is_backing_off(state: ExecutorState, number: int, now_ms: int) -> bool:
    last = state.attempts.get(number)
    return last is not None and now_ms < last.again_ms


def _issue(
    rules: ExecutionRules, state: ExecutorState, actions: Iterable[ExecutorAction], now_ms: int
) -> Transition:
    """Issue actions and advance their exponential backoff."""
    issued = tuple(actions)
    attempts = dict(state.attempts)
    for action in issued:
        number = action.order.desired if isinstance(action, ScaleTo) else action.index
        tries = min(DOUBLINGS_MAX, attempts[number].tries + 1) if number in attempts else 1
        retry_ms = now_ms + int(backoff_delay(tries - 1, rules.retry_ms))
        attempts[number] = ActionAttempt(tries=tries, at_ms=now_ms, again_ms=retry_ms)
    return (
        replace(state, attempts=attempts, awaited=frozenset(_numbers(issued)), why=issued[0].why),
        issued,
    )


def _numbers(actions: Iterable[ExecutorAction]) -> Iterable[int]:
    return (
        action.order.desired if isinstance(action, ScaleTo) else action.index for action in actions
    )
