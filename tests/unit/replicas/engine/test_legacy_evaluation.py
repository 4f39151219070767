"""Legacy stabilization, with a 20 s interval and 60 s windows."""

from springtide.replicas.engine.evaluation import ReplicaCounts
from springtide.replicas.engine.legacy_evaluation import (
    LegacyWindow,
    LegacyWindows,
    evaluate_legacy,
)
from springtide.replicas.engine.suggestions import ReplicaSuggestion
from springtide.replicas.model.limits import ReplicaLimits

LIMITS = ReplicaLimits(replicas_min=2, replicas_max=20, allows_zero=True)
MINUTE = LegacyWindows(up=LegacyWindow(window_ms=60_000), down=LegacyWindow(window_ms=60_000))
AT_ONCE = LegacyWindows()


def walked(expect: int, suggestions: list[ReplicaSuggestion], windows: LegacyWindows) -> list[int]:
    """Return what is expected after each evaluation, of which the first is at 20 s."""
    answers = []
    for turn, suggestion in enumerate(suggestions, start=1):
        standing = ReplicaCounts(expect=expect, current=expect)
        found = evaluate_legacy(
            suggestion, standing, limits=LIMITS, windows=windows, now_ms=turn * 20_000, calm_ms=0
        )
        expect, windows = found.replicas, found.windows
        answers.append(expect)
    return answers


def test_c_10_one_dip_shrinks_although_demand_came_back() -> None:
    asked = [ReplicaSuggestion(None, 4), *[ReplicaSuggestion(None, 10)] * 3]

    assert walked(10, asked, MINUTE) == [10, 10, 10, 4]


def test_the_extreme_of_a_window_is_what_happens() -> None:
    asked = [ReplicaSuggestion(up, None) for up in (9, 12, 8, 8)]

    assert walked(4, asked, MINUTE) == [4, 4, 4, 12]


def test_p_12_shrinking_comes_last() -> None:
    assert walked(5, [ReplicaSuggestion(10, 3)], AT_ONCE) == [3]


def test_a_window_begins_when_the_running_round_is_over() -> None:
    standing = ReplicaCounts(expect=4, current=4)

    found = evaluate_legacy(
        ReplicaSuggestion(9, None),
        standing,
        limits=LIMITS,
        windows=MINUTE,
        now_ms=20_000,
        calm_ms=90_000,
    )

    assert found.windows.up.ends_ms == 150_000


def test_a_window_that_has_ended_is_shut() -> None:
    ended = LegacyWindows(down=LegacyWindow(window_ms=60_000, ends_ms=80_000, pending=4, reached=4))
    standing = ReplicaCounts(expect=4, current=4)

    found = evaluate_legacy(
        ReplicaSuggestion(None, 4),
        standing,
        limits=LIMITS,
        windows=ended,
        now_ms=100_000,
        calm_ms=0,
    )

    assert found.windows.down.ends_ms == 0
    assert found.replicas == 4
