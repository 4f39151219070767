"""The leader's decision as one machine: answers in, a status out, with providers asked in between.

It joins what the other modules do. Windows begin anew where a status was lost or changed by
others, and where no evaluation was made for as long as a window: silence is no demand to shrink.
Two clocks are told apart: `now_ms` counts since 1970 and times rounds, `steady_ms` never runs back
and times windows.
"""

from typing import TypeAlias, assert_never

import msgspec
from msgspec.structs import replace

from springtide.replicas.engine import providers, round_messages, rounds
from springtide.replicas.engine.evaluation import ReplicaCounts, ReplicaEvaluation, evaluate
from springtide.replicas.engine.holds import apply_holds
from springtide.replicas.engine.legacy_evaluation import LegacyWindows, evaluate_legacy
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
from springtide.replicas.engine.round_messages import Decided, PrimeWindows
from springtide.replicas.engine.rounds import RoundConfig, RoundState
from springtide.replicas.engine.stabilization import (
    StabilizationWindows,
    reset_if_idle,
    reset_windows,
)
from springtide.replicas.engine.suggestions import ReplicaSuggestion, combine
from springtide.replicas.engine.validity import PolicyValues
from springtide.replicas.model.behavior import Rounding, WindowMode
from springtide.replicas.model.policy import MetricPolicy


class DecisionConfig(msgspec.Struct, frozen=True, kw_only=True):
    """What a leader decides by."""

    policies: tuple[MetricPolicy, ...]
    course: RoundConfig
    providers: tuple[ProviderRef, ...] = ()


class EvaluationDue(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """One evaluation is due: what every policy says, and what must stay.

    A policy that is not in `judged` has no answer yet, which is an unknown. Each sentence in
    `holds` keeps the workload from shrinking, as after an outage. `are_victims_drained` counts
    where the leader says who goes first.
    """

    judged: dict[str, PolicyValues]
    observed: int
    now_ms: int
    steady_ms: int
    cause: str
    floor: int = 0
    holds: tuple[str, ...] = ()
    are_victims_drained: bool = False


class OverrideSet(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """An operator orders a number, or takes the order back with None."""

    replicas: int | None
    cause: str
    is_forced: bool = False


class DecisionState(msgspec.Struct, frozen=True, kw_only=True):
    """The windows, the rounds, and the evaluation whose providers are still being asked."""

    windows: StabilizationWindows = StabilizationWindows()
    growing: LegacyWindows = LegacyWindows()
    policies: PolicyWindows = PolicyWindows()
    own_limits: tuple[str, ...] = ()
    failures: dict[str, int] = {}
    rounds: RoundState = RoundState()
    due: EvaluationDue | None = None
    asking: providers.ProviderChain | None = None
    ordered: int | None = None
    is_forced: bool = False


class Evaluated(msgspec.Struct, frozen=True):
    """Show how the number came about."""

    replicas: int
    suggestion: ReplicaSuggestion
    why: str


Event: TypeAlias = (
    EvaluationDue | ProviderReturned | ProviderFailed | OverrideSet | round_messages.Event
)
Command: TypeAlias = (
    CallProvider
    | Evaluated
    | round_messages.PutStatus
    | round_messages.ReadStatus
    | round_messages.ReportProblem
)
Transition: TypeAlias = tuple[DecisionState, tuple[Command, ...]]


def step(book: DecisionConfig, state: DecisionState, event: Event) -> Transition:
    """Fold one event into the decision; say what is to be asked, written and shown."""
    match event:
        case EvaluationDue():
            return _begin_evaluation(book, state, event)
        case ProviderReturned() | ProviderFailed():
            if state.asking is None:
                return state, ()
            asking, asked = providers.step(state.asking, event)
            return _advance_providers(book, state, asking, asked)
        case OverrideSet(replicas=replicas, is_forced=is_forced):
            return replace(state, ordered=replicas, is_forced=is_forced), ()
        case _:
            return _step_rounds(book, state, event)


def _begin_evaluation(book: DecisionConfig, state: DecisionState, due: EvaluationDue) -> Transition:
    """Join what the policies say, each within its own limits once something is expected."""
    stood = apply_fallbacks(
        book.policies, policy_readings(book.policies, due.judged), state.failures
    )
    said = stood.readings
    is_truncated = book.course.knobs.rounding is Rounding.TRUNCATE
    status = state.rounds.status
    state = replace(state, due=due, own_limits=stood.words, failures=stood.failures)
    suggestion = combine(said, is_truncated=is_truncated)
    if status is not None:
        moment = PolicyLimitInput(
            expect=status.expect,
            current=current_replicas(status, due.now_ms, knobs=book.course.knobs),
            steady_ms=due.steady_ms,
            silence_ms=book.course.silence_ms,
        )
        found = apply_policy_limits(
            book.policies, said, windows=state.policies, moment=moment, is_truncated=is_truncated
        )
        suggestion = found.suggestion
        state = replace(state, policies=found.windows, own_limits=(*stood.words, *found.words))
    asking, asked = providers.begin(book.providers, suggestion)
    return _advance_providers(book, state, asking, asked)


def _advance_providers(
    book: DecisionConfig,
    state: DecisionState,
    asking: providers.ProviderChain,
    asked: tuple[CallProvider, ...],
) -> Transition:
    state = replace(state, asking=asking)
    if not asking.is_done or state.due is None:
        return state, asked
    complaints = tuple(round_messages.ReportProblem(words) for words in asking.complaints)
    due = state.due
    state = replace(state, asking=None, due=None)
    state, commands = _decide(book, state, due, asking.suggestion)
    return state, (*complaints, *commands)


def _decide(
    book: DecisionConfig, state: DecisionState, due: EvaluationDue, suggestion: ReplicaSuggestion
) -> Transition:
    status = state.rounds.status
    expect, current, why = due.observed, due.observed, ""
    if status is not None:
        expect = status.expect
        current = current_replicas(status, due.now_ms, knobs=book.course.knobs)
        standing = ReplicaCounts(
            expect=expect,
            current=current,
            floor=due.floor,
            ordered=state.ordered,
            is_forced=state.is_forced,
        )
        state, found, words = _evaluate(book, state, due, suggestion, standing)
        kept = apply_holds(found, standing, due.holds, limits=book.course.limits)
        expect = kept.replicas
        doubted = describe_unknowns(book.policies, due.judged)
        why = " ".join([*doubted, *state.own_limits, words, *kept.words])
    decided = Decided(
        replicas=expect,
        observed=due.observed,
        now_ms=due.now_ms,
        why=why,
        cause=due.cause,
        is_down_unknown=state.ordered is None and (suggestion.down is None or bool(due.holds)),
        are_victims_drained=due.are_victims_drained,
    )
    state, commands = _step_rounds(book, state, decided, steady_ms=due.steady_ms)
    return state, (Evaluated(expect, suggestion, why), *commands)


def _evaluate(
    book: DecisionConfig,
    state: DecisionState,
    due: EvaluationDue,
    suggestion: ReplicaSuggestion,
    standing: ReplicaCounts,
) -> tuple[DecisionState, int, str]:
    limits, knobs = book.course.limits, book.course.knobs
    match knobs.window_mode:
        case WindowMode.KUBERNETES:
            windows = reset_if_idle(
                state.windows,
                now_ms=due.steady_ms,
                expect=standing.expect,
                silence_ms=book.course.silence_ms,
            )
            found: ReplicaEvaluation = evaluate(
                suggestion, standing, limits=limits, windows=windows, now_ms=due.steady_ms
            )
            return replace(state, windows=found.windows), found.replicas, found.why
        case WindowMode.GROW:
            status = state.rounds.status
            left_ms = max(0, status.scaling_ms - due.now_ms) if status is not None else 0
            grown = evaluate_legacy(
                suggestion,
                standing,
                limits=limits,
                windows=state.growing,
                now_ms=due.steady_ms,
                calm_ms=due.steady_ms + left_ms,
            )
            words = f"The windows of older fleets let through {grown.replicas}."
            return replace(state, growing=grown.windows), grown.replicas, words
        case _:
            assert_never(knobs.window_mode)


def _step_rounds(
    book: DecisionConfig,
    state: DecisionState,
    event: round_messages.Event,
    *,
    steady_ms: int | None = None,
) -> Transition:
    """Step the rounds; windows that are to begin anew do so at the next evaluation."""
    found, commands = rounds.step(book.course, state.rounds, event)
    state = replace(state, rounds=found)
    kept: list[Command] = []
    for command in commands:
        match command:
            case PrimeWindows(expect=expect):
                state = _reset_windows(state, expect, steady_ms)
            case other:
                kept.append(other)
    return state, tuple(kept)


def _reset_windows(state: DecisionState, expect: int, steady_ms: int | None) -> DecisionState:
    windows = replace(state.windows, asked=())
    if steady_ms is not None:
        windows = reset_windows(windows, now_ms=steady_ms, expect=expect)
    up = replace(state.growing.up, ends_ms=0, pending=0, reached=0)
    down = replace(state.growing.down, ends_ms=0, pending=0, reached=0)
    growing = LegacyWindows(up=up, down=down)
    return replace(state, windows=windows, growing=growing, policies=PolicyWindows())
