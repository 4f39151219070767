"""Per-policy step limits and windows, with ten replicas and a 20 s interval."""

from decimal import Decimal

import pytest

from springtide.replicas.engine.policy_limits import (
    PolicyLimitInput,
    PolicyLimitResult,
    PolicyWindows,
    apply_policy_limits,
)
from springtide.replicas.engine.suggestions import PolicyReading, ReplicaSuggestion
from springtide.replicas.model.policy import MetricPolicy

STEPS = MetricPolicy(name="rooms", step_up_max=4, step_down_max=2)
UP_MINUTE = MetricPolicy(name="rooms", window_up_ms=60_000)
DOWN_MINUTE = MetricPolicy(name="rooms", window_down_ms=60_000)
UNLIMITED = MetricPolicy(name="cpu")


def reading(name: str, replicas: int | None, *, is_required: bool = True) -> PolicyReading:
    """Return a metric of which one replica carries one."""
    total = None if replicas is None else Decimal(replicas)
    return PolicyReading(
        policy=name,
        up_total=total,
        down_total=total,
        up_per_replica=1,
        down_per_replica=1,
        is_required=is_required,
    )


def evaluate_all(policy: MetricPolicy, demands: list[int | None]) -> list[PolicyLimitResult]:
    """Return the limits after each evaluation, starting at 20 s."""
    windows, results = PolicyWindows(), []
    for number, demand in enumerate(demands, start=1):
        limit_input = PolicyLimitInput(expect=10, current=10, monotonic_ms=number * 20_000)
        result = apply_policy_limits(
            [policy], [reading("rooms", demand)], windows=windows, limit_input=limit_input
        )
        windows = result.windows
        results.append(result)
    return results


@pytest.mark.parametrize(
    ("demand", "suggestion"),
    [
        (20, ReplicaSuggestion(14, 20)),
        (13, ReplicaSuggestion(13, 13)),
        (9, ReplicaSuggestion(9, 9)),
        (3, ReplicaSuggestion(3, 8)),
    ],
)
def test_policy_suggestion_is_limited_to_one_step(
    demand: int, suggestion: ReplicaSuggestion
) -> None:
    (result,) = evaluate_all(STEPS, [demand])

    assert result.suggestion == suggestion


def test_step_counts_from_current_replicas_and_never_reverses_direction() -> None:
    running = PolicyLimitInput(expect=10, current=4, monotonic_ms=0)

    result = apply_policy_limits(
        [STEPS], [reading("rooms", 20)], windows=PolicyWindows(), limit_input=running
    )

    assert result.suggestion.up == 10


def test_scale_up_waits_for_the_window_of_its_policy() -> None:
    results = evaluate_all(UP_MINUTE, [16, 14, 15, 15, 15])

    assert [result.suggestion.up for result in results] == [10, 10, 10, 14, 15]


def test_scale_down_waits_for_the_window_of_its_policy() -> None:
    results = evaluate_all(DOWN_MINUTE, [4, 4, 6, 4, 4, 4])

    assert [result.suggestion.down for result in results] == [10, 10, 10, 6, 6, 4]


def test_unknown_reading_suggests_nothing_and_keeps_the_window() -> None:
    results = evaluate_all(DOWN_MINUTE, [4, None, 4, 4, 4])

    assert [result.suggestion.down for result in results] == [10, None, 10, 4, 4]


def test_limited_suggestion_is_reported_with_its_policy() -> None:
    results = evaluate_all(STEPS, [20])

    assert results[0].messages == ("rooms suggests 20, but its own limits allow 14.",)


def test_another_policy_is_not_held_back() -> None:
    limit_input = PolicyLimitInput(expect=10, current=10, monotonic_ms=0)
    readings = [reading("rooms", 30), reading("cpu", 20)]

    result = apply_policy_limits(
        [STEPS, UNLIMITED], readings, windows=PolicyWindows(), limit_input=limit_input
    )

    assert result.suggestion.up == 20
    assert set(result.windows.ups) == {"rooms"}


def test_unknown_required_metric_still_blocks_scale_down() -> None:
    limit_input = PolicyLimitInput(expect=10, current=10, monotonic_ms=0)
    readings = [reading("rooms", 3), reading("cpu", None)]

    result = apply_policy_limits(
        [STEPS, UNLIMITED], readings, windows=PolicyWindows(), limit_input=limit_input
    )

    assert result.suggestion == ReplicaSuggestion(3, None)


def test_legacy_truncated_zero_is_no_suggestion() -> None:
    limit_input = PolicyLimitInput(expect=10, current=10, monotonic_ms=0)
    none_needed = PolicyReading(policy="rooms", down_total=Decimal(0), down_per_replica=1)

    result = apply_policy_limits(
        [DOWN_MINUTE],
        [none_needed],
        windows=PolicyWindows(),
        limit_input=limit_input,
        is_truncated=True,
    )

    assert result.suggestion == ReplicaSuggestion(None, None)
