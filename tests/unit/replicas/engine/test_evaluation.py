"""Replica recommendations with five expected and bounds of 2 to 20."""

from decimal import Decimal

import pytest

from springtide.replicas.engine.evaluation import EvaluationStage, ReplicaCounts, evaluate
from springtide.replicas.engine.stabilization import StabilizationWindows
from springtide.replicas.engine.suggestions import PolicyReading, ReplicaSuggestion, combine
from springtide.replicas.model.limits import ReplicaLimits

LIMITS = ReplicaLimits(replicas_min=2, replicas_max=20)
FIVE = ReplicaCounts(expect=5, current=5)


def up(replicas: int | None, policy: str = "a") -> PolicyReading:
    """Return a scale-up reading."""
    total = None if replicas is None else Decimal(replicas)
    return PolicyReading(policy=policy, up_total=total, up_per_replica=1)


def down(replicas: int | None, policy: str = "a") -> PolicyReading:
    """Return a scale-down reading."""
    total = None if replicas is None else Decimal(replicas)
    return PolicyReading(policy=policy, down_total=total, down_per_replica=1)


ROWS = {
    "highest scale-up reading": ([up(4, "cpu"), up(7, "memory")], LIMITS, 7),
    "highest scale-down reading": ([down(4, "A"), down(3, "B")], LIMITS, 4),
    "unknown reading blocks a scale-down": ([down(3, "A"), down(None, "B")], LIMITS, 5),
    "unknown reading allows a scale-up": ([up(9, "A"), up(None, "B")], LIMITS, 9),
    "higher, with scale-down unknown": ([up(6), down(None)], LIMITS, 6),
    "lower, with scale-down unknown": ([up(4), down(None)], LIMITS, 5),
    "all unknown": ([up(None), down(None)], LIMITS, 5),
    "below the minimum": ([down(1)], LIMITS, 2),
    "above the maximum": ([up(50)], LIMITS, 20),
    "above the step limit": (
        [up(15)],
        ReplicaLimits(step_up_max=4, replicas_min=2, replicas_max=20),
        9,
    ),
    "scale-up wins over scale-down": ([up(10, "A"), down(3, "B")], LIMITS, 10),
    "no metrics": ([], LIMITS, 5),
}


@pytest.mark.parametrize(("readings", "limits", "replicas"), ROWS.values(), ids=ROWS)
def test_readings_combine_into_one_replica_count(
    readings: list[PolicyReading], limits: ReplicaLimits, replicas: int
) -> None:
    result = evaluate(
        combine(readings), FIVE, limits=limits, windows=StabilizationWindows(), now_ms=1000
    )

    assert result.replicas == replicas


def test_between_the_thresholds_nothing_moves() -> None:
    eight = ReplicaCounts(expect=8, current=8)

    result = evaluate(
        ReplicaSuggestion(7, 9), eight, limits=LIMITS, windows=StabilizationWindows(), now_ms=0
    )

    assert result.replicas == 8
    assert "between the thresholds" in result.why


@pytest.mark.parametrize(("cpu", "external", "replicas"), [(1, None, 3), (5, None, 5), (1, 2, 2)])
def test_missing_metric_blocks_scale_down_but_not_scale_up(
    cpu: int, external: int | None, replicas: int
) -> None:
    readings = [up(cpu, "cpu"), down(cpu, "cpu"), up(external, "ext"), down(external, "ext")]
    three = ReplicaCounts(expect=3, current=3)
    limits = ReplicaLimits(replicas_min=1, replicas_max=5)

    result = evaluate(
        combine(readings), three, limits=limits, windows=StabilizationWindows(), now_ms=0
    )

    assert result.replicas == replicas


def test_a_metric_that_is_not_required_does_not_hold_others_back() -> None:
    optional = PolicyReading(policy="b", down_per_replica=1, is_required=False)

    assert combine([down(3), optional]) == ReplicaSuggestion(None, 3)


def test_override_wins_over_the_load_but_not_over_the_bounds() -> None:
    counts = ReplicaCounts(expect=5, current=5, override=30)

    result = evaluate(
        ReplicaSuggestion(7, 7), counts, limits=LIMITS, windows=StabilizationWindows(), now_ms=0
    )

    assert result.replicas == 20


def test_forced_override_does_not_wait_for_a_window() -> None:
    counts = ReplicaCounts(expect=5, current=5, override=3, is_forced=True)
    windows = StabilizationWindows(down_ms=60_000)

    result = evaluate(ReplicaSuggestion(), counts, limits=LIMITS, windows=windows, now_ms=0)

    assert result.replicas == 3


def test_a_floor_holds_against_a_small_load() -> None:
    counts = ReplicaCounts(expect=5, current=5, floor=4)

    result = evaluate(
        ReplicaSuggestion(None, 2),
        counts,
        limits=LIMITS,
        windows=StabilizationWindows(),
        now_ms=0,
    )

    assert result.replicas == 4
    assert result.stages[2].message == "Raised to the floor of 4."


def test_every_stage_is_reported_in_order() -> None:
    result = evaluate(
        ReplicaSuggestion(None, 1), FIVE, limits=LIMITS, windows=StabilizationWindows(), now_ms=0
    )

    assert [entry.stage for entry in result.stages] == list(EvaluationStage)
    assert result.why == (
        "The load needs 1 replicas; the desired count was 5. Within the step limit. Raised to the "
        "minimum of 2. Result: 2."
    )


def test_legacy_profile_treats_a_truncated_zero_as_unknown() -> None:
    zero = PolicyReading(policy="a", down_total=Decimal(0), down_per_replica=1)

    assert combine([zero], is_truncated=True) == ReplicaSuggestion(None, None)
