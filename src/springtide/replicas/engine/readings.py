"""What the policies ask for at one evaluation, and which of them nobody can shrink by."""

from collections.abc import Iterable
from decimal import Decimal

import msgspec
from msgspec.structs import replace

from springtide.replicas.engine.suggestions import PolicyReading
from springtide.replicas.engine.validity import PolicyValues, UnknownValue
from springtide.replicas.model.policy import MetricPolicy


class FallbackResult(msgspec.Struct, frozen=True, kw_only=True):
    """The readings with what stands for those that failed, how often each did in a row, and the words."""

    readings: tuple[PolicyReading, ...]
    failures: dict[str, int]
    words: tuple[str, ...]


def apply_fallbacks(
    policies: Iterable[MetricPolicy], readings: Iterable[PolicyReading], failures: dict[str, int]
) -> FallbackResult:
    """Count one more evaluation, and put numbers in the place of what failed too often."""
    listed = tuple(readings)
    numbers = {each.name: each.fallback for each in policies if each.fallback.replicas > 0}
    counted = {
        each.policy: failures.get(each.policy, 0) + 1
        for each in listed
        if each.policy in numbers and _is_failed(each)
    }
    standing = {
        name: numbers[name].replicas
        for name, count in counted.items()
        if count >= numbers[name].failures
    }
    is_down_known = any(each.down_per_replica and each.down_total is not None for each in listed)
    return FallbackResult(
        readings=tuple(
            _with_fallback(each, standing, is_down_known=is_down_known) for each in listed
        ),
        failures=counted,
        words=tuple(
            f"{name} failed {counted[name]} times in a row, so {replicas} replicas stand for it."
            for name, replicas in standing.items()
        ),
    )


def _is_failed(reading: PolicyReading) -> bool:
    """Return whether it says nothing at all; a part of a sum is the least that the load can be."""
    return reading.up_total is None and reading.down_total is None


def _with_fallback(
    reading: PolicyReading, standing: dict[str, int], *, is_down_known: bool
) -> PolicyReading:
    replicas = standing.get(reading.policy)
    if replicas is None:
        return reading
    number = Decimal(replicas)
    grown = replace(reading, up_total=number, up_per_replica=1)
    return replace(grown, down_total=number, down_per_replica=1) if is_down_known else grown


def policy_readings(
    policies: tuple[MetricPolicy, ...], judged: dict[str, PolicyValues]
) -> list[PolicyReading]:
    """Return what each policy says; one without an answer says nothing, and still stands there."""
    found = []
    for policy in policies:
        verdicts = judged.get(policy.name)
        up = verdicts.up if verdicts is not None else None
        down = verdicts.down if verdicts is not None else None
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
    """Return which metrics nobody can shrink by, and why."""
    told = []
    for policy in policies:
        found = judged.get(policy.name)
        if found is None:
            told.append(f"{policy.name} has no answer yet.")
        elif isinstance(found.down, UnknownValue):
            told.append(f"{policy.name} is unknown ({found.down.label}): {found.down.words}")
    return told
