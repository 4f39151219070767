"""Per-policy step limits and stabilization windows, applied before policies are combined.

They limit only the change that a policy may request, and are tracked per direction. An unknown
value requests no change, and so blocks one for a full window.
"""

from collections.abc import Iterable

import msgspec
from msgspec.structs import replace

from springtide.replicas.engine.evaluation import limit_step
from springtide.replicas.engine.stabilization import (
    StabilizationResult,
    StabilizationWindows,
    reset_if_idle,
    stabilize,
)
from springtide.replicas.engine.suggestions import (
    PolicyReading,
    PolicySuggestion,
    ReplicaSuggestion,
    known_down_suggestions,
    max_suggestion,
    may_scale_down,
    up_suggestions,
)
from springtide.replicas.model.limits import ReplicaLimits
from springtide.replicas.model.policy import MetricPolicy


class PolicyLimitInput(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """`silence_ms` is the longest normal gap between evaluations."""

    expect: int
    current: int
    steady_ms: int
    silence_ms: int = 0


class PolicyWindows(msgspec.Struct, frozen=True, kw_only=True):
    """Stabilization state by policy name."""

    ups: dict[str, StabilizationWindows] = {}
    downs: dict[str, StabilizationWindows] = {}


class PolicyLimitResult(msgspec.Struct, frozen=True, kw_only=True):
    """`words` explains each limit that took effect."""

    suggestion: ReplicaSuggestion
    windows: PolicyWindows
    words: tuple[str, ...] = ()


class _Rule(msgspec.Struct, frozen=True):
    """One policy's limits and window in one direction."""

    policy: str
    limits: ReplicaLimits
    windows: StabilizationWindows


class _DirectionResult(msgspec.Struct, frozen=True):
    wishes: dict[str, int]
    windows: dict[str, StabilizationWindows]
    words: tuple[str, ...]


def apply_policy_limits(
    policies: Iterable[MetricPolicy],
    readings: Iterable[PolicyReading],
    *,
    windows: PolicyWindows,
    moment: PolicyLimitInput,
    is_truncated: bool = False,
) -> PolicyLimitResult:
    configured, listed = tuple(policies), tuple(readings)
    suggestions = up_suggestions(listed, is_truncated=is_truncated)
    up = _limit_direction(_up_rules(configured, windows.ups), suggestions, moment)
    suggestions = known_down_suggestions(listed, is_truncated=is_truncated)
    down = _limit_direction(_down_rules(configured, windows.downs), suggestions, moment)
    return PolicyLimitResult(
        suggestion=max_suggestion(
            up.wishes.values(), down.wishes.values() if may_scale_down(listed) else ()
        ),
        windows=PolicyWindows(ups=up.windows, downs=down.windows),
        words=up.words + down.words,
    )


def _up_rules(
    policies: tuple[MetricPolicy, ...], before: dict[str, StabilizationWindows]
) -> list[_Rule]:
    return [
        _Rule(
            each.name,
            ReplicaLimits(step_up_max=each.step_up_max),
            replace(before.get(each.name, StabilizationWindows()), up_ms=each.window_up_ms),
        )
        for each in policies
        if each.step_up_max or each.window_up_ms
    ]


def _down_rules(
    policies: tuple[MetricPolicy, ...], before: dict[str, StabilizationWindows]
) -> list[_Rule]:
    return [
        _Rule(
            each.name,
            ReplicaLimits(step_down_max=each.step_down_max),
            replace(before.get(each.name, StabilizationWindows()), down_ms=each.window_down_ms),
        )
        for each in policies
        if each.step_down_max or each.window_down_ms
    ]


def _limit_direction(
    rules: list[_Rule], suggestions: tuple[PolicySuggestion, ...], moment: PolicyLimitInput
) -> _DirectionResult:
    """Limit each suggestion. The legacy formula returns 0 for unknown."""
    limited = {each.policy: each.replicas for each in suggestions}
    kept: dict[str, StabilizationWindows] = {}
    messages = []
    for rule in rules:
        suggested = limited.get(rule.policy) or None
        stabilized = _stabilize(rule, suggested, moment)
        kept[rule.policy] = stabilized.windows
        if suggested is not None and stabilized.replicas != suggested:
            limited[rule.policy] = stabilized.replicas
            limits = f"its own limits allow {stabilized.replicas}"
            messages.append(f"{rule.policy} suggests {suggested}, but {limits}.")
    return _DirectionResult(limited, kept, tuple(messages))


def _stabilize(rule: _Rule, suggested: int | None, moment: PolicyLimitInput) -> StabilizationResult:
    now_ms, expect = moment.steady_ms, moment.expect
    windows = reset_if_idle(
        rule.windows, now_ms=now_ms, expect=expect, silence_ms=moment.silence_ms
    )
    requested = expect if suggested is None else _one_step(suggested, moment, rule.limits)
    return stabilize(windows, requested, now_ms=now_ms, expect=expect)


def _one_step(suggested: int, moment: PolicyLimitInput, limits: ReplicaLimits) -> int:
    """Apply the step limit without crossing the desired count."""
    reached = limit_step(suggested, current=moment.current, limits=limits)
    if suggested > moment.expect:
        return max(moment.expect, reached)
    return min(moment.expect, reached)
