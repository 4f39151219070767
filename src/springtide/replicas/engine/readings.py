"""Builds the policy readings for an evaluation and applies fallbacks."""

from collections.abc import Iterable
from decimal import Decimal

import msgspec
from msgspec.structs import replace

from springtide.replicas.engine.suggestions import PolicyReading
from springtide.replicas.engine.validity import PolicyValues, UnknownValue
from springtide.replicas.model.policy import MetricPolicy


class FallbackResult(msgspec.Struct, frozen=True, kw_only=True):
    """Adjusted readings, consecutive failures per policy, and explanations."""

    readings: tuple[PolicyReading, ...]
    failures: dict[str, int]
    messages: tuple[str, ...]


def apply_fallbacks(
    policies: Iterable[MetricPolicy], readings: Iterable[PolicyReading], failures: dict[str, int]
) -> FallbackResult:
    """Count failures, and substitute the fallback for policies at their threshold.

    A fallback is a floor. It allows a scale-down only if another metric is valid for one.
    """
    all_readings = tuple(readings)
    fallbacks = {
        policy.name: policy.fallback for policy in policies if policy.fallback.replicas > 0
    }
    counts = {
        reading.policy: failures.get(reading.policy, 0) + 1
        for reading in all_readings
        if reading.policy in fallbacks and _is_failed(reading)
    }
    active = {
        name: fallbacks[name].replicas
        for name, count in counts.items()
        if count >= fallbacks[name].failures
    }
    is_down_known = any(
        reading.down_per_replica and reading.down_total is not None for reading in all_readings
    )
    return FallbackResult(
        readings=tuple(
            _with_fallback(reading, active, is_down_known=is_down_known) for reading in all_readings
        ),
        failures=counts,
        messages=tuple(
            f"{name} failed {counts[name]} times in a row; using its fallback of {replicas} "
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
    total = Decimal(replicas)
    adjusted = replace(reading, up_total=total, up_per_replica=1)
    return replace(adjusted, down_total=total, down_per_replica=1) if is_down_known else adjusted


def policy_readings(
    policies: tuple[MetricPolicy, ...], values_by_policy: dict[str, PolicyValues]
) -> list[PolicyReading]:
    """Return a reading for every policy, including those without a result."""
    readings = []
    for policy in policies:
        values = values_by_policy.get(policy.name)
        up = values.up if values is not None else None
        down = values.down if values is not None else None
        readings.append(
            PolicyReading(
                policy=policy.name,
                up_total=None if isinstance(up, UnknownValue) else up,
                down_total=None if isinstance(down, UnknownValue) else down,
                up_per_replica=policy.up_per_replica,
                down_per_replica=policy.down_per_replica,
                is_required=policy.is_required,
            )
        )
    return readings


def describe_unknowns(
    policies: tuple[MetricPolicy, ...], values_by_policy: dict[str, PolicyValues]
) -> list[str]:
    """Return a message for each policy that is unknown for scale-down."""
    messages = []
    for policy in policies:
        values = values_by_policy.get(policy.name)
        if values is None:
            messages.append(f"{policy.name} has no result yet.")
        elif isinstance(values.down, UnknownValue):
            messages.append(
                f"{policy.name} is unknown ({values.down.label}): {values.down.message}"
            )
    return messages
