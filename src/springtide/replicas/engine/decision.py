"""The leader's state machine: from policy values, through providers, to a new status.

Stabilization windows reset when the status is lost, and after a window without evaluations. A new
leader continues them from the status. Rounds use Unix time; windows use monotonic time.

Every member feeds each status to its own machine, so a new leader knows the current round.
"""

from typing import TypeAlias, assert_never

import msgspec
from msgspec.structs import replace

from springtide.replicas.engine import providers, round_messages, rounds
from springtide.replicas.engine.deployment.plan import DeploymentPlan
from springtide.replicas.engine.deployment.view import DeploymentView
from springtide.replicas.engine.evaluation import ReplicaCounts, ReplicaEvaluation, evaluate
from springtide.replicas.engine.legacy_evaluation import LegacyWindows, evaluate_legacy
from springtide.replicas.engine.low_loads import low_loads, resume_windows
from springtide.replicas.engine.partial_totals import AcceptedTotals, accept_partial_totals
from springtide.replicas.engine.phases import current_replicas
from springtide.replicas.engine.policy_limits import (
    PolicyLimitInput,
    PolicyWindows,
    apply_policy_limits,
)
from springtide.replicas.engine.providers import (
    CallProvider,
    ProviderFailed,
    ProviderRef,
    ProviderReturned,
)
from springtide.replicas.engine.readings import apply_fallbacks, describe_unknowns, policy_readings
from springtide.replicas.engine.round_config import RoundConfig
from springtide.replicas.engine.round_messages import Decided, PrimeWindows, ResumeWindows
from springtide.replicas.engine.rounds import RoundState
from springtide.replicas.engine.scale_down_holds import (
    apply_holds,
    describe_down,
    keep_capacity,
    replicas_for,
)
from springtide.replicas.engine.stabilization import (
    StabilizationWindows,
    reset_if_idle,
    reset_windows,
)
from springtide.replicas.engine.suggestions import ReplicaSuggestion, combine
from springtide.replicas.engine.validity import PolicyValues
from springtide.replicas.model.behavior import Rounding, WindowMode
from springtide.replicas.model.limits import REPLICAS_MAX
from springtide.replicas.model.policy import MetricPolicy
from springtide.replicas.model.status import LowLoad


class DecisionConfig(msgspec.Struct, frozen=True, kw_only=True):
    """A total that lacks members blocks a scale-down for `partial_wait_ms`."""

    policies: tuple[MetricPolicy, ...]
    rounds: RoundConfig
    providers: tuple[ProviderRef, ...] = ()
    partial_wait_ms: int = 600_000


class EvaluationDue(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """Input of one evaluation.

    A policy that is missing from `values` is unknown. Each entry of `holds` is a reason that
    blocks scale-down. `down` has the indexes that have been unavailable for too long to block it.
    Those in `unavailable` are not down yet, and limit only a scale-down that would count on them.
    `highest_up` is the highest other index with a member. `notes` start the explanation.
    `are_victims_drained` and `deployment` are as in `Decided`.
    """

    values: dict[str, PolicyValues]
    observed: int
    now_ms: int
    monotonic_ms: int
    cause: str
    floor: int = 0
    holds: tuple[str, ...] = ()
    are_victims_drained: bool = False
    down: frozenset[int] = frozenset()
    unavailable: frozenset[int] = frozenset()
    highest_up: int = REPLICAS_MAX
    notes: tuple[str, ...] = ()
    deployment: DeploymentView | None = None


class OverrideSet(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """A manual replica override; None clears it."""

    replicas: int | None
    cause: str
    is_forced: bool = False


class DecisionState(msgspec.Struct, frozen=True, kw_only=True):
    """`due` and `provider_chain` track an evaluation that awaits providers."""

    windows: StabilizationWindows = StabilizationWindows()
    legacy_windows: LegacyWindows = LegacyWindows()
    policy_windows: PolicyWindows = PolicyWindows()
    policy_messages: tuple[str, ...] = ()
    failures: dict[str, int] = {}
    totals: AcceptedTotals = AcceptedTotals()
    rounds: RoundState = RoundState()
    due: EvaluationDue | None = None
    provider_chain: providers.ProviderChain | None = None
    override: int | None = None
    is_forced: bool = False
    must_resume: bool = False


class Evaluated(msgspec.Struct, frozen=True):
    """Report an evaluation's result and explanation. It `is_held` above the count of the load."""

    replicas: int
    suggestion: ReplicaSuggestion
    why: str
    is_held: bool = False


Event: TypeAlias = (
    EvaluationDue | ProviderReturned | ProviderFailed | OverrideSet | round_messages.Event
)
RunnerCommand: TypeAlias = (
    CallProvider
    | Evaluated
    | round_messages.PutStatus
    | round_messages.ReadStatus
    | round_messages.ReportProblem
)
Command: TypeAlias = RunnerCommand | DeploymentPlan
Transition: TypeAlias = tuple[DecisionState, tuple[Command, ...]]


def step(config: DecisionConfig, state: DecisionState, event: Event) -> Transition:
    match event:
        case EvaluationDue():
            return _begin_evaluation(config, state, event)
        case ProviderReturned() | ProviderFailed():
            if state.provider_chain is None:
                return state, ()
            chain, calls = providers.step(state.provider_chain, event)
            return _advance_providers(config, state, chain, calls)
        case OverrideSet(replicas=replicas, is_forced=is_forced):
            return replace(state, override=replicas, is_forced=is_forced), ()
        case _:
            return _step_rounds(config, state, event)


def _begin_evaluation(
    config: DecisionConfig, state: DecisionState, due: EvaluationDue
) -> Transition:
    """Combine the policies, within their own limits once a status exists."""
    totals = accept_partial_totals(
        config.policies,
        due.values,
        state.totals.since_ms,
        now_ms=due.monotonic_ms,
        wait_ms=config.partial_wait_ms,
    )
    state = replace(state, totals=totals)
    fallbacks = apply_fallbacks(
        config.policies, policy_readings(config.policies, totals.values), state.failures
    )
    readings = fallbacks.readings
    is_truncated = config.rounds.knobs.rounding is Rounding.TRUNCATE
    status = state.rounds.status
    state = replace(state, due=due, policy_messages=fallbacks.messages, failures=fallbacks.failures)
    suggestion = combine(readings, is_truncated=is_truncated)
    if status is not None and state.must_resume:
        windows = resume_windows(
            state.windows,
            status.low_loads,
            expect=status.expect,
            now_ms=due.now_ms,
            monotonic_ms=due.monotonic_ms,
        )
        state = replace(state, windows=windows, must_resume=False)
    if status is not None:
        limit_input = PolicyLimitInput(
            expect=status.expect,
            current=current_replicas(status, due.now_ms, knobs=config.rounds.knobs),
            monotonic_ms=due.monotonic_ms,
            idle_ms_max=config.rounds.idle_ms_max,
        )
        result = apply_policy_limits(
            config.policies,
            readings,
            windows=state.policy_windows,
            limit_input=limit_input,
            is_truncated=is_truncated,
        )
        suggestion = result.suggestion
        state = replace(
            state,
            policy_windows=result.windows,
            policy_messages=(*fallbacks.messages, *result.messages),
        )
    chain, calls = providers.begin(config.providers, suggestion)
    return _advance_providers(config, state, chain, calls)


def _advance_providers(
    config: DecisionConfig,
    state: DecisionState,
    chain: providers.ProviderChain,
    calls: tuple[CallProvider, ...],
) -> Transition:
    state = replace(state, provider_chain=chain)
    if not chain.is_done or state.due is None:
        return state, calls
    problems = tuple(round_messages.ReportProblem(message) for message in chain.errors)
    due = state.due
    state = replace(state, provider_chain=None, due=None)
    state, commands = _decide(config, state, due, chain.suggestion)
    return state, (*problems, *commands)


def _decide(
    config: DecisionConfig, state: DecisionState, due: EvaluationDue, suggestion: ReplicaSuggestion
) -> Transition:
    status = state.rounds.status
    expect, current, why = due.observed, due.observed, ""
    is_held = False
    if status is not None:
        expect = status.expect
        current = current_replicas(status, due.now_ms, knobs=config.rounds.knobs)
        counts = ReplicaCounts(
            expect=expect,
            current=current,
            floor=due.floor,
            override=state.override,
            is_forced=state.is_forced,
        )
        down = [index for index in due.down if index <= expect]
        if suggestion.down is not None:
            # A member that is down is no capacity, so a higher one stays in its place, if any is up.
            needed = max(suggestion.down, min(replicas_for(suggestion.down, down), due.highest_up))
            is_held = min(needed, expect) > max(
                suggestion.down, due.floor, config.rounds.limits.minimum
            )
            suggestion = replace(suggestion, down=needed)
        state, result, message = _evaluate(config, state, due, suggestion, counts)
        hold_result = apply_holds(result, counts, due.holds, limits=config.rounds.limits)
        if state.override is None:
            hold_result = keep_capacity(
                hold_result,
                present=min(expect, config.rounds.limits.maximum),
                for_unknown=replicas_for(state.totals.kept, down),
                unavailable=due.unavailable,
            )
        expect = hold_result.replicas
        is_held = is_held or result < expect
        unknowns = describe_unknowns(config.policies, due.values)
        notes = (*due.notes, *unknowns, *state.policy_messages, *describe_down(down))
        why = " ".join([*notes, message, *hold_result.messages])
    falls: tuple[LowLoad, ...] = ()
    if config.rounds.knobs.window_mode is WindowMode.KUBERNETES:
        falls = low_loads(state.windows, now_ms=due.now_ms, monotonic_ms=due.monotonic_ms)
    decided = Decided(
        replicas=expect,
        observed=due.observed,
        now_ms=due.now_ms,
        why=why,
        cause=due.cause,
        is_down_unknown=state.override is None and (suggestion.down is None or bool(due.holds)),
        are_victims_drained=due.are_victims_drained,
        deployment=due.deployment,
        low_loads=falls,
    )
    state, commands = _step_rounds(config, state, decided, monotonic_ms=due.monotonic_ms)
    return state, (Evaluated(expect, suggestion, why, is_held), *commands)


def _evaluate(
    config: DecisionConfig,
    state: DecisionState,
    due: EvaluationDue,
    suggestion: ReplicaSuggestion,
    counts: ReplicaCounts,
) -> tuple[DecisionState, int, str]:
    limits, knobs = config.rounds.limits, config.rounds.knobs
    match knobs.window_mode:
        case WindowMode.KUBERNETES:
            windows = reset_if_idle(
                state.windows,
                now_ms=due.monotonic_ms,
                expect=counts.expect,
                idle_ms_max=config.rounds.idle_ms_max,
            )
            result: ReplicaEvaluation = evaluate(
                suggestion, counts, limits=limits, windows=windows, now_ms=due.monotonic_ms
            )
            return replace(state, windows=result.windows), result.replicas, result.why
        case WindowMode.GROW:
            status = state.rounds.status
            remaining_ms = max(0, status.scaling_ms - due.now_ms) if status is not None else 0
            legacy = evaluate_legacy(
                suggestion,
                counts,
                limits=limits,
                windows=state.legacy_windows,
                now_ms=due.monotonic_ms,
                round_end_ms=due.monotonic_ms + remaining_ms,
            )
            message = f"The legacy windows allow {legacy.replicas} replicas."
            return replace(state, legacy_windows=legacy.windows), legacy.replicas, message
        case _:
            assert_never(knobs.window_mode)


def _step_rounds(
    config: DecisionConfig,
    state: DecisionState,
    event: round_messages.Event,
    *,
    monotonic_ms: int | None = None,
) -> Transition:
    """Step the round machine and apply any window reset that it requests."""
    result, commands = rounds.step(config.rounds, state.rounds, event)
    state = replace(state, rounds=result)
    forwarded: list[Command] = []
    for command in commands:
        match command:
            case PrimeWindows(expect=expect):
                state = _reset_windows(state, expect, monotonic_ms)
            case ResumeWindows():
                state = replace(_reset_unstored_windows(state), must_resume=True)
            case other:
                forwarded.append(other)
    return state, tuple(forwarded)


def _reset_windows(state: DecisionState, expect: int, monotonic_ms: int | None) -> DecisionState:
    windows = replace(state.windows, recommendations=())
    if monotonic_ms is not None:
        windows = reset_windows(windows, now_ms=monotonic_ms, expect=expect)
    return replace(_reset_unstored_windows(state), windows=windows, must_resume=False)


def _reset_unstored_windows(state: DecisionState) -> DecisionState:
    up = replace(state.legacy_windows.up, ends_ms=0, pending=0, reached=0)
    down = replace(state.legacy_windows.down, ends_ms=0, pending=0, reached=0)
    legacy_windows = LegacyWindows(up=up, down=down)
    return replace(
        state,
        legacy_windows=legacy_windows,
        policy_windows=PolicyWindows(),
        totals=AcceptedTotals(),
    )
