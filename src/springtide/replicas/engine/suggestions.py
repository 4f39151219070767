"""Converts metric totals to suggested replica counts.

A scale-up needs one known metric; a scale-down needs all required ones. An unknown metric thus
never lowers the count, and no metric can go below what another needs.
"""

from collections.abc import Iterable
from decimal import Decimal

import msgspec

from springtide.replicas.model.limits import REPLICAS_MAX


class PolicyReading(msgspec.Struct, frozen=True, kw_only=True):
    """A policy's totals and thresholds. A total may be valid in one direction only."""

    policy: str
    up_total: Decimal | None = None
    down_total: Decimal | None = None
    up_per_replica: float = 0
    down_per_replica: float = 0
    is_required: bool = True


class PolicySuggestion(msgspec.Struct, frozen=True):
    policy: str
    replicas: int


class ReplicaSuggestion(msgspec.Struct, frozen=True):
    """Replica counts by the scale-up and scale-down thresholds; None if unknown."""

    up: int | None = None
    down: int | None = None


def combine(readings: Iterable[PolicyReading], *, is_truncated: bool = False) -> ReplicaSuggestion:
    """Return the joint suggestion of all policies."""
    all_readings = tuple(readings)
    up = up_suggestions(all_readings, is_truncated=is_truncated)
    down = down_suggestions(all_readings, is_truncated=is_truncated)
    return max_suggestion((item.replicas for item in up), (item.replicas for item in down or ()))


def max_suggestion(up: Iterable[int], down: Iterable[int]) -> ReplicaSuggestion:
    """Return the maximum in each direction; empty or zero means unknown."""
    return ReplicaSuggestion(max(up, default=0) or None, max(down, default=0) or None)


def up_suggestions(
    readings: Iterable[PolicyReading], *, is_truncated: bool = False
) -> tuple[PolicySuggestion, ...]:
    formula = suggest_truncated if is_truncated else suggest
    return tuple(
        PolicySuggestion(reading.policy, formula(reading.up_total, reading.up_per_replica))
        for reading in readings
        if reading.up_per_replica > 0 and reading.up_total is not None
    )


def down_suggestions(
    readings: Iterable[PolicyReading], *, is_truncated: bool = False
) -> tuple[PolicySuggestion, ...] | None:
    """Return the scale-down suggestions, or None if a required metric is unknown."""
    all_readings = tuple(readings)
    return (
        known_down_suggestions(all_readings, is_truncated=is_truncated)
        if may_scale_down(all_readings)
        else None
    )


def may_scale_down(readings: Iterable[PolicyReading]) -> bool:
    """Return whether all required metrics are known."""
    return all(
        reading.down_total is not None
        for reading in readings
        if reading.is_required and reading.down_per_replica > 0
    )


def known_down_suggestions(
    readings: Iterable[PolicyReading], *, is_truncated: bool = False
) -> tuple[PolicySuggestion, ...]:
    formula = suggest_truncated if is_truncated else suggest
    return tuple(
        PolicySuggestion(reading.policy, formula(reading.down_total, reading.down_per_replica))
        for reading in readings
        if reading.down_per_replica > 0 and reading.down_total is not None
    )


def clamp_scale_down(suggestion: ReplicaSuggestion) -> ReplicaSuggestion:
    """Raise the scale-down count to at least the scale-up count."""
    up, down = suggestion.up, suggestion.down
    if up is None or down is None:
        return suggestion
    return ReplicaSuggestion(up, max(up, down))


def choose_replicas(suggestion: ReplicaSuggestion, expect: int) -> int:
    """Return the suggested count, or `expect` if load is unknown or between thresholds."""
    if suggestion.up is not None and suggestion.up > expect:
        return suggestion.up
    if suggestion.down is not None and suggestion.down < expect:
        return suggestion.down
    return expect


def suggest(total: Decimal, per_replica: float) -> int:
    """Return `total / per_replica` rounded up, and at least 1.

    The arithmetic is exact, because floats lose precision at the size of memory totals.
    """
    assert per_replica > 0
    assert total >= 0
    numerator, denominator = total.as_integer_ratio()
    # str() recovers the decimal that was configured: 2.1 / 0.7 is exactly 3.
    threshold, scale = Decimal(str(per_replica)).as_integer_ratio()
    return _clamp(-(-numerator * scale // (denominator * threshold)), minimum=1)


def suggest_truncated(total: Decimal, per_replica: float) -> int:
    """Apply the legacy formula, which truncates toward zero. A result of 0 means unknown."""
    assert per_replica > 0
    if per_replica != int(per_replica):
        return suggest(total, per_replica)  # Truncation is defined for whole thresholds only.
    below = int(total) - 1
    quotient = abs(below) // int(per_replica)
    return _clamp((quotient if below >= 0 else -quotient) + 1, minimum=0)


def _clamp(replicas: int, *, minimum: int) -> int:
    return max(minimum, min(replicas, REPLICAS_MAX))
