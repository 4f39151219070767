"""Builds the policy readings for an evaluation and applies fallbacks."""

from collections.abc import Iterable
from decimal import Decimal

import msgspec
from msgspec.structs import replace

from springtide.replicas.engine.suggestions import PolicyReading
from springtide.replicas.engine.validity import PolicyValues, UnknownValue
from springtide.replicas.model.policy import MetricPolicy


class FallbackResult(msgspec.Struct, frozen=True, kw_only=True):
    """Adjusted readings, consecutive failures per policy, and explanations (`words`)."""

    readings: tuple[PolicyReading, ...]
    failures: dict[str, int]
    words: tuple[str, ...]


def apply_fallbacks(
    policies: Iterable[MetricPolicy], readings: Iterable[PolicyReading], failures: dict[str, int]
) -> FallbackResult:
    """Count failures, and substitute the fallback for policies at their threshold.

    A fallback is a floor. It allows a scale-down only if another metric is valid for one.
    """
    listed = tuple(readings)
    numbers = {each.name: each.fallback for each in policies if each.fallback.replicas > 0}
    counted = {
        each.policy: failures.get(each.policy, 0) + 1
        for each in listed
        if each.policy in numbers and _is_failed(each)
    }
    active = {
        name: numbers[name].replicas
        for name, count in counted.items()
        if count >= numbers[name].failures
    }
    is_down_known = any(each.down_per_replica and each.down_total is not None for each in listed)
    return FallbackResult(
        readings=tuple(
            _with_fallback(each, active, is_down_known=is_down_known) for each in listed
        ),
        failures=counted,
        words=tuple(
            f"{name} failed {counted[name]} times in a row; using its fallback of {replicas} "
            "replicas."
            for name, replicas in active.items()
        ),
    )


def _is_failed(reading: PolicyReading) -> bool:
    """A partial total is still a lower bound, so it does not count as a failure."""
    return reading.up_total is None and reading.down_total is None


def _with_fallback(
    reading: PolicyReading, active: dict[str, int], *, is_down_known: bool
) -> PolicyReading:
    replicas = active.get(reading.policy)
    if replicas is None:
        return reading
    number = Decimal(replicas)
    grown = replace(reading, up_total=number, up_per_replica=1)
    return replace(grown, down_total=number, down_per_replica=1) if is_down_known else grown


def policy_readings(
    policies: tuple[MetricPolicy, ...], judged: dict[str, PolicyValues]
) -> list[PolicyReading]:
    """Return a reading for every policy, including those without a result."""
    found = []
    for policy in policies:
        values = judged.get(policy.name)
        up = values.up if values is not None else None
        down = values.down if values is not None else None
        found.append(
            PolicyReading(
                policy=policy.name,
                up_total=None if isinstance(up, UnknownValue) else up,
                down_total=None if isinstance(down, UnknownValue) else down,
                up_per_replica=policy.up_per_replica,
                down_per_replica=policy.down_per_replica,
                is_required=policy.is_required,
            )
        )
    return found


def describe_unknowns(
    policies: tuple[MetricPolicy, ...], judged: dict[str, PolicyValues]
) -> list[str]:
    """Return a message for each policy that is unknown for scale-down."""
    messages = []
    for policy in policies:
        found = judged.get(policy.name)
        if found is None:
            messages.append(f"{policy.name} has no result yet.")
        elif isinstance(found.down, UnknownValue):
            messages.append(f"{policy.name} is unknown ({found.down.label}): {found.down.words}")
    return messages
