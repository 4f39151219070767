"""Per-policy step limits and stabilization windows, applied before policies are combined.

They limit only the change that a policy may request, and are tracked per direction. An unknown
value requests no change, and restarts a window only if it lasts for all of it.
"""

from collections.abc import Iterable

import msgspec
from msgspec.structs import replace

from springtide.replicas.engine.evaluation import step_toward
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
    """`idle_ms_max` is the longest normal gap between evaluations."""

    expect: int
    current: int
    monotonic_ms: int
    idle_ms_max: int = 0


class PolicyWindows(msgspec.Struct, frozen=True, kw_only=True):
    """Stabilization state by policy name."""

    ups: dict[str, StabilizationWindows] = {}
    downs: dict[str, StabilizationWindows] = {}


class PolicyLimitResult(msgspec.Struct, frozen=True, kw_only=True):
    """`messages` explains each limit that took effect."""

    suggestion: ReplicaSuggestion
    windows: PolicyWindows
    messages: tuple[str, ...] = ()


class _Rule(msgspec.Struct, frozen=True):
    """One policy's limits and window in one direction."""

    policy: str
    limits: ReplicaLimits
    windows: StabilizationWindows


class _DirectionResult(msgspec.Struct, frozen=True):
    replicas: dict[str, int]
    windows: dict[str, StabilizationWindows]
    messages: tuple[str, ...]


def apply_policy_limits(
    policies: Iterable[MetricPolicy],
    readings: Iterable[PolicyReading],
    *,
    windows: PolicyWindows,
    limit_input: PolicyLimitInput,
    is_truncated: bool = False,
) -> PolicyLimitResult:
    configured, all_readings = tuple(policies), tuple(readings)
    suggestions = up_suggestions(all_readings, is_truncated=is_truncated)
    up = _limit_direction(_up_rules(configured, windows.ups), suggestions, limit_input)
    suggestions = known_down_suggestions(all_readings, is_truncated=is_truncated)
    down = _limit_direction(_down_rules(configured, windows.downs), suggestions, limit_input)
    return PolicyLimitResult(
        suggestion=max_suggestion(
            up.replicas.values(), down.replicas.values() if may_scale_down(all_readings) else ()
        ),
        windows=PolicyWindows(ups=up.windows, downs=down.windows),
        messages=up.messages + down.messages,
    )


def _up_rules(
    policies: tuple[MetricPolicy, ...], previous: dict[str, StabilizationWindows]
) -> list[_Rule]:
    return [
        _Rule(
            policy.name,
            ReplicaLimits(step_up_max=policy.step_up_max),
            replace(previous.get(policy.name, StabilizationWindows()), up_ms=policy.window_up_ms),
        )
        for policy in policies
        if policy.step_up_max or policy.window_up_ms
    ]


def _down_rules(
    policies: tuple[MetricPolicy, ...], previous: dict[str, StabilizationWindows]
) -> list[_Rule]:
    return [
        _Rule(
            policy.name,
            ReplicaLimits(step_down_max=policy.step_down_max),
            replace(
                previous.get(policy.name, StabilizationWindows()), down_ms=policy.window_down_ms
            ),
        )
        for policy in policies
        if policy.step_down_max or policy.window_down_ms
    ]


def _limit_direction(
    rules: list[_Rule], suggestions: tuple[PolicySuggestion, ...], limit_input: PolicyLimitInput
) -> _DirectionResult:
    """Limit each suggestion. The legacy formula returns 0 for unknown."""
    limited = {suggestion.policy: suggestion.replicas for suggestion in suggestions}
    windows: dict[str, StabilizationWindows] = {}
    messages = []
    for rule in rules:
        suggested = limited.get(rule.policy) or None
        stabilized = _stabilize(rule, suggested, limit_input)
        windows[rule.policy] = stabilized.windows
        if suggested is not None and stabilized.replicas != suggested:
            limited[rule.policy] = stabilized.replicas
            limits = f"its own limits allow {stabilized.replicas}"
            messages.append(f"{rule.policy} suggests {suggested}, but {limits}.")
    return _DirectionResult(limited, windows, tuple(messages))


def _stabilize(
    rule: _Rule, suggested: int | None, limit_input: PolicyLimitInput
) -> StabilizationResult:
    now_ms, expect = limit_input.monotonic_ms, limit_input.expect
    windows = reset_if_idle(
        rule.windows, now_ms=now_ms, expect=expect, idle_ms_max=limit_input.idle_ms_max
    )
    if suggested is None:
        return stabilize(windows, expect, now_ms=now_ms, expect=expect, known_part=0)
    requested = step_toward(
        suggested, expect=expect, current=limit_input.current, limits=rule.limits
    )
    return stabilize(windows, requested, now_ms=now_ms, expect=expect)
