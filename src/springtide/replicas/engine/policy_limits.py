"""How far one policy alone may ask for a change, before all of them are joined.

A policy's step and windows limit what it may ask for past what is expected; they never take away
what it needs to carry its load. What it asked for is kept for each direction by itself. An unknown
asks for no change, and so blocks one through a whole window of that policy.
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
    """What is expected and what runs now, and how long a silence is usual."""

    expect: int
    current: int
    steady_ms: int
    silence_ms: int = 0


class PolicyWindows(msgspec.Struct, frozen=True, kw_only=True):
    """What each policy that has limits asked for lately, by its name."""

    ups: dict[str, StabilizationWindows] = {}
    downs: dict[str, StabilizationWindows] = {}


class PolicyLimitResult(msgspec.Struct, frozen=True, kw_only=True):
    """What the policies may ask for together, the windows after it, and what was held back."""

    suggestion: ReplicaSuggestion
    windows: PolicyWindows
    words: tuple[str, ...] = ()


class _Rule(msgspec.Struct, frozen=True):
    """What limits one policy in one direction, and what it asked for that way lately."""

    policy: str
    limits: ReplicaLimits
    windows: StabilizationWindows


class _DirectionResult(msgspec.Struct, frozen=True):
    """One direction: what each policy may ask for, the windows after it, and what was held back."""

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
    """Return what the policies ask for together, each within its own limits."""
    asking, listed = tuple(policies), tuple(readings)
    wishes = up_suggestions(listed, is_truncated=is_truncated)
    up = _limit_direction(_up_rules(asking, windows.ups), wishes, moment)
    wishes = known_down_suggestions(listed, is_truncated=is_truncated)
    down = _limit_direction(_down_rules(asking, windows.downs), wishes, moment)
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
    rules: list[_Rule], wishes: tuple[PolicySuggestion, ...], moment: PolicyLimitInput
) -> _DirectionResult:
    """Return the wishes within the limits; zero is the unknown of older fleets' formula."""
    held = {each.policy: each.replicas for each in wishes}
    kept: dict[str, StabilizationWindows] = {}
    words = []
    for rule in rules:
        wish = held.get(rule.policy) or None
        calmed = _stabilize(rule, wish, moment)
        kept[rule.policy] = calmed.windows
        if wish is not None and calmed.replicas != wish:
            held[rule.policy] = calmed.replicas
            limits = f"by its own limits for {calmed.replicas} now"
            words.append(f"{rule.policy} asks for {wish}, and {limits}.")
    return _DirectionResult(held, kept, tuple(words))


def _stabilize(rule: _Rule, wish: int | None, moment: PolicyLimitInput) -> StabilizationResult:
    now_ms, expect = moment.steady_ms, moment.expect
    begun = reset_if_idle(rule.windows, now_ms=now_ms, expect=expect, silence_ms=moment.silence_ms)
    asked = expect if wish is None else _one_step(wish, moment, rule.limits)
    return stabilize(begun, asked, now_ms=now_ms, expect=expect)


def _one_step(wish: int, moment: PolicyLimitInput, limits: ReplicaLimits) -> int:
    """Return what one step reaches, on the side of the expected number that is asked for."""
    reached = limit_step(wish, current=moment.current, limits=limits)
    if wish > moment.expect:
        return max(moment.expect, reached)
    return min(moment.expect, reached)
