"""HPA stabilization windows and scaling policies.

History is lost on a controller restart. An entry exactly as old as the window is excluded.
"""

import math
from collections.abc import Iterable, Sequence
from typing import Final, Literal

import msgspec

from tests.support.fakes.kubernetes.hpa_calculator import INT32_MAX

DOWN_WINDOW_S: Final = 300.0
ENTRIES_MAX: Final = 10_000

Entry = tuple[float, int]
"""A time and a replica count."""


class Policy(msgspec.Struct, frozen=True, kw_only=True):
    """The allowed change per period, in pods or percent."""

    kind: Literal["Pods", "Percent"]
    value: int
    period_s: float = 15.0


class Rules(msgspec.Struct, frozen=True, kw_only=True):
    """The scaling rules of one direction."""

    window_s: float
    select: Literal["Max", "Min", "Disabled"] = "Max"
    policies: tuple[Policy, ...]


UP: Final = Rules(
    window_s=0.0, policies=(Policy(kind="Pods", value=4), Policy(kind="Percent", value=100))
)
DOWN: Final = Rules(window_s=DOWN_WINDOW_S, policies=(Policy(kind="Percent", value=100),))


class Behavior(msgspec.Struct, frozen=True, kw_only=True):
    """The rules of both directions, with the API server's defaults."""

    up: Rules = UP
    down: Rules = DOWN


class HpaHistory(msgspec.Struct, frozen=True, kw_only=True):
    """Past recommendations and scale events."""

    recommendations: tuple[Entry, ...] = ()
    added: tuple[Entry, ...] = ()
    removed: tuple[Entry, ...] = ()


class Bounds(msgspec.Struct, frozen=True, kw_only=True):
    """minReplicas and maxReplicas."""

    minimum: int
    maximum: int


LimitedReplicas = tuple[int, str]
"""A replica count and the limiting reason, if any."""


def record_recommendation(history: HpaHistory, replicas: int, *, now_s: float) -> HpaHistory:
    entries = (*history.recommendations, (now_s, replicas))[-ENTRIES_MAX:]
    return msgspec.structs.replace(history, recommendations=entries)


def record_scale_event(history: HpaHistory, change: int, *, now_s: float) -> HpaHistory:
    if change > 0:
        entries = (*history.added, (now_s, change))[-ENTRIES_MAX:]
        return msgspec.structs.replace(history, added=entries)
    entries = (*history.removed, (now_s, -change))[-ENTRIES_MAX:]
    return msgspec.structs.replace(history, removed=entries)


def stabilize(
    history: HpaHistory, replicas: int, *, current: int, behavior: Behavior, now_s: float
) -> int:
    """Use the window's minimum for scale-up and its maximum for scale-down."""
    up = min([replicas, *_since(history.recommendations, now_s - behavior.up.window_s)])
    down = highest_recommendation(history, replicas, window_s=behavior.down.window_s, now_s=now_s)
    return min(max(current, up), down)


def highest_recommendation(
    history: HpaHistory, replicas: int, *, window_s: float, now_s: float
) -> int:
    """Return the highest recommendation in the window, including this one."""
    return max([replicas, *_since(history.recommendations, now_s - window_s)])


def apply_policies(
    history: HpaHistory,
    replicas: int,
    *,
    current: int,
    behavior: Behavior,
    bounds: Bounds,
    now_s: float,
) -> LimitedReplicas:
    if replicas > current:
        limit = max(current, _up_limit(behavior.up, history, current=current, now_s=now_s))
        reason = "ScaleUpLimit" if limit < bounds.maximum else "TooManyReplicas"
        upper = min(limit, bounds.maximum)
        return (upper, reason) if replicas > upper else (replicas, "")
    if replicas < current:
        limit = min(current, _down_limit(behavior.down, history, current=current, now_s=now_s))
        reason = "ScaleDownLimit" if limit > bounds.minimum else "TooFewReplicas"
        lower = max(limit, bounds.minimum)
        return (lower, reason) if replicas < lower else (replicas, "")
    return replicas, ""


def apply_default_limits(replicas: int, *, current: int, bounds: Bounds) -> LimitedReplicas:
    """Without a behavior, scale up to at most twice the count or four replicas."""
    limit = max(2 * current, 4)
    if replicas > min(limit, bounds.maximum):
        is_rate_limited = limit < bounds.maximum
        return min(limit, bounds.maximum), "ScaleUpLimit" if is_rate_limited else "TooManyReplicas"
    return (bounds.minimum, "TooFewReplicas") if replicas < bounds.minimum else (replicas, "")


def _up_limit(rules: Rules, history: HpaHistory, *, current: int, now_s: float) -> int:
    if rules.select == "Disabled":
        return current
    limits = [
        start + policy.value
        if policy.kind == "Pods"
        else math.ceil(start * (1 + policy.value / 100))
        for policy, start in _period_starts(rules, history, current, now_s)
    ]
    return min((max if rules.select == "Max" else min)(limits), INT32_MAX)


def _down_limit(rules: Rules, history: HpaHistory, *, current: int, now_s: float) -> int:
    if rules.select == "Disabled":
        return current
    limits = [
        start - policy.value if policy.kind == "Pods" else int(start * (1 - policy.value / 100))
        for policy, start in _period_starts(rules, history, current, now_s)
    ]
    return (min if rules.select == "Max" else max)(limits)


def _period_starts(
    rules: Rules, history: HpaHistory, current: int, now_s: float
) -> Iterable[tuple[Policy, int]]:
    """Return each policy with the replicas at the start of its period."""
    for policy in rules.policies:
        since_s = now_s - policy.period_s
        added, removed = sum(_since(history.added, since_s)), sum(_since(history.removed, since_s))
        yield policy, current - added + removed


def _since(entries: Sequence[Entry], since_s: float) -> list[int]:
    return [count for when_s, count in entries if when_s > since_s]
