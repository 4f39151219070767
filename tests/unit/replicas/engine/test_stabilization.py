"""Stabilization windows of 60 s, evaluated every 20 s."""

import pytest

from springtide.replicas.engine.evaluation import ReplicaCounts, evaluate
from springtide.replicas.engine.stabilization import (
    RECORDS_MAX,
    Recommendation,
    StabilizationWindows,
    reset_windows,
    stabilize,
)
from springtide.replicas.engine.suggestions import ReplicaSuggestion
from springtide.replicas.model.limits import ReplicaLimits

MINUTE = StabilizationWindows(up_ms=60_000, down_ms=60_000)
NO_LIMITS = ReplicaLimits(replicas_min=2, replicas_max=100)
STEPS_OF_TWO = ReplicaLimits(step_down_max=2, replicas_min=2)
EVERY_MS = 20_000
NO_CHANGE = ReplicaSuggestion()


def up(replicas: int) -> ReplicaSuggestion:
    """Return a scale-up suggestion."""
    return ReplicaSuggestion(replicas, None)


def down(replicas: int) -> ReplicaSuggestion:
    """Return a scale-down suggestion."""
    return ReplicaSuggestion(None, replicas)


def evaluate_all(
    expect: int,
    suggestions: list[ReplicaSuggestion],
    windows: StabilizationWindows,
    limits: ReplicaLimits,
) -> list[int]:
    """Return what is expected after each evaluation, of which the first is at 20 s."""
    windows = reset_windows(windows, now_ms=0, expect=expect)
    replicas = []
    for number, suggestion in enumerate(suggestions, start=1):
        counts = ReplicaCounts(expect=expect, current=expect)
        result = evaluate(
            suggestion, counts, limits=limits, windows=windows, now_ms=number * EVERY_MS
        )
        expect, windows = result.replicas, result.windows
        replicas.append(expect)
    return replicas


ROWS = {
    "single spike": (4, [NO_CHANGE, up(9), NO_CHANGE, NO_CHANGE], [4, 4, 4, 4]),
    "lasting rise": (4, [up(9), up(8), up(10), up(10), up(10)], [4, 4, 8, 8, 10]),
    "lasting drop": (10, [down(4)] * 4, [10, 10, 4, 4]),
    "interrupted drop": (10, [down(4), down(10), *[down(4)] * 3], [10, 10, 10, 10, 4]),
    "single dip": (10, [down(4), *[down(10)] * 4], [10] * 5),
    "drop for exactly one window": (10, [down(4), down(4), down(4)], [10, 10, 4]),
}


@pytest.mark.parametrize(("expect", "suggestions", "expected"), ROWS.values(), ids=ROWS)
def test_spike_within_a_window_changes_nothing(
    expect: int, suggestions: list[ReplicaSuggestion], expected: list[int]
) -> None:
    assert evaluate_all(expect, suggestions, MINUTE, NO_LIMITS) == expected


def test_old_higher_recommendations_do_not_raise_a_scale_down() -> None:
    windows = StabilizationWindows(
        up_ms=60_000,
        down_ms=60_000,
        recommendations=(Recommendation(20_000, 20), Recommendation(40_000, 21)),
    )

    assert stabilize(windows, 15, now_ms=60_000, expect=17).replicas == 17


@pytest.mark.parametrize(("age_s", "replicas"), [(500, 17), (610, 16)])
def test_old_recommendations_do_not_cause_a_scale_up(age_s: int, replicas: int) -> None:
    now_ms = 1_000_000
    history = (Recommendation(now_ms - age_s * 1000, 21), Recommendation(now_ms - 200_000, 16))
    windows = StabilizationWindows(up_ms=300_000, down_ms=600_000, recommendations=history)

    assert stabilize(windows, 14, now_ms=now_ms, expect=17).replicas == replicas


UNKNOWN = ReplicaSuggestion(None, None)
GAPS = {
    "a gap restarts nothing": ([down(4), UNKNOWN, down(4)], [10, 10, 4]),
    "no step is taken in a gap": ([down(4), down(4), UNKNOWN, down(4)], [10, 10, 10, 4]),
    "the known part contradicts": ([down(4), up(7), *[down(4)] * 3], [10, 10, 7, 7, 4]),
    "a gap of a whole window restarts it": (
        [down(4), *[UNKNOWN] * 3, *[down(4)] * 3],
        [10, 10, 10, 10, 10, 10, 4],
    ),
}


@pytest.mark.parametrize(("suggestions", "expected"), GAPS.values(), ids=GAPS)
def test_unknown_load_keeps_the_count_and_the_window(suggestions, expected) -> None:
    assert evaluate_all(10, suggestions, MINUTE, NO_LIMITS) == expected


def test_each_evaluation_scales_down_by_one_step() -> None:
    assert evaluate_all(10, [down(2)] * 4, StabilizationWindows(), STEPS_OF_TWO) == [8, 6, 4, 2]


def test_scale_up_is_immediate_without_a_window() -> None:
    assert evaluate_all(4, [up(9)], StabilizationWindows(), NO_LIMITS) == [9]


@pytest.mark.exhaustive
def test_records_are_bounded_and_keep_blocking() -> None:
    windows = StabilizationWindows(down_ms=10**9, recommendations=(Recommendation(0, 9),))

    for now_ms in range(1, RECORDS_MAX + 10):
        windows = stabilize(windows, 3, now_ms=now_ms, expect=9).windows

    assert len(windows.recommendations) == RECORDS_MAX
    assert stabilize(windows, 3, now_ms=RECORDS_MAX + 10, expect=9).replicas == 9
