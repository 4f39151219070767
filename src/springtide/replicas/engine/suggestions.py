"""What all metrics together ask for: one number of replicas each way, or none.

Growing needs one metric that is known; shrinking needs all that are required to be known. So an
unknown metric never lowers anything. Demand to grow wins: nobody shrinks below what another metric
needs.
"""

from collections.abc import Iterable
from decimal import Decimal

import msgspec

from springtide.replicas.model.limits import REPLICAS_MAX


class PolicyReading(msgspec.Struct, frozen=True, kw_only=True):
    """One metric as an evaluation takes it: a value may be known for one direction alone."""

    policy: str
    up_total: Decimal | None = None
    down_total: Decimal | None = None
    up_per_replica: float = 0
    down_per_replica: float = 0
    is_required: bool = True


class PolicySuggestion(msgspec.Struct, frozen=True):
    """Replicas that one metric asks for."""

    policy: str
    replicas: int


class ReplicaSuggestion(msgspec.Struct, frozen=True):
    """At least so many are needed, and so few would do; None where nobody can tell."""

    up: int | None = None
    down: int | None = None


def combine(readings: Iterable[PolicyReading], *, is_truncated: bool = False) -> ReplicaSuggestion:
    """Return what the metrics ask for together."""
    listed = tuple(readings)
    up = up_suggestions(listed, is_truncated=is_truncated)
    down = down_suggestions(listed, is_truncated=is_truncated)
    return max_suggestion((each.replicas for each in up), (each.replicas for each in down or ()))


def max_suggestion(up: Iterable[int], down: Iterable[int]) -> ReplicaSuggestion:
    """Return the largest each way; none, or zero, is unknown."""
    return ReplicaSuggestion(max(up, default=0) or None, max(down, default=0) or None)


def up_suggestions(
    readings: Iterable[PolicyReading], *, is_truncated: bool = False
) -> tuple[PolicySuggestion, ...]:
    """Return what each metric that is known to grow by asks for."""
    formula = suggest_truncated if is_truncated else suggest
    return tuple(
        PolicySuggestion(each.policy, formula(each.up_total, each.up_per_replica))
        for each in readings
        if each.up_per_replica > 0 and each.up_total is not None
    )


def down_suggestions(
    readings: Iterable[PolicyReading], *, is_truncated: bool = False
) -> tuple[PolicySuggestion, ...] | None:
    """Return what each metric asks for that may shrink; None where a required one is unknown."""
    listed = tuple(readings)
    return (
        known_down_suggestions(listed, is_truncated=is_truncated)
        if may_scale_down(listed)
        else None
    )


def may_scale_down(readings: Iterable[PolicyReading]) -> bool:
    """Return whether every metric is known that has to be for that."""
    return all(
        each.down_total is not None
        for each in readings
        if each.is_required and each.down_per_replica > 0
    )


def known_down_suggestions(
    readings: Iterable[PolicyReading], *, is_truncated: bool = False
) -> tuple[PolicySuggestion, ...]:
    """Return what each metric asks for that is known to shrink by."""
    formula = suggest_truncated if is_truncated else suggest
    return tuple(
        PolicySuggestion(each.policy, formula(each.down_total, each.down_per_replica))
        for each in readings
        if each.down_per_replica > 0 and each.down_total is not None
    )


def clamp_scale_down(suggestion: ReplicaSuggestion) -> ReplicaSuggestion:
    """Return the suggestion whose way down stops at what is needed to carry the load."""
    up, down = suggestion.up, suggestion.down
    if up is None or down is None:
        return suggestion
    return ReplicaSuggestion(up, max(up, down))


def choose_replicas(suggestion: ReplicaSuggestion, expect: int) -> int:
    """Return the number asked for: between the two thresholds, and without knowledge, it stays."""
    if suggestion.up is not None and suggestion.up > expect:
        return suggestion.up
    if suggestion.down is not None and suggestion.down < expect:
        return suggestion.down
    return expect


def suggest(total: Decimal, per_replica: float) -> int:
    """Return the replicas that carry a total of at least zero; never less than one."""
    assert per_replica > 0
    assert total >= 0
    numerator, denominator = total.as_integer_ratio()
    # str() recovers the decimal that was configured: 2.1 / 0.7 is exactly 3.
    threshold, scale = Decimal(str(per_replica)).as_integer_ratio()
    return _clamp(-(-numerator * scale // (denominator * threshold)), least=1)


def suggest_truncated(total: Decimal, per_replica: float) -> int:
    """Return the replicas by the formula of older fleets; zero says that it does not know."""
    assert per_replica > 0
    if per_replica != int(per_replica):
        return suggest(total, per_replica)  # Truncation is defined for whole thresholds only.
    below = int(total) - 1
    quotient = abs(below) // int(per_replica)
    return _clamp((quotient if below >= 0 else -quotient) + 1, least=0)


def _clamp(replicas: int, *, least: int) -> int:
    return max(least, min(replicas, REPLICAS_MAX))
