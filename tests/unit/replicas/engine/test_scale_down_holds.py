"""Holds that block a scale-down from five to two."""

import pytest

from springtide.replicas.engine.evaluation import ReplicaCounts
from springtide.replicas.engine.scale_down_holds import (
    HoldResult,
    apply_holds,
    clock_holds,
    gap_holds,
)
from springtide.replicas.model.limits import ReplicaLimits

FIVE = ReplicaCounts(expect=5, current=5)
LIMITS = ReplicaLimits(replicas_max=20)
GAP_SUFFIX = "; scale-down waits up to unavailableTimeout."
HOLDS = ("The owners differ.",)


def test_hold_keeps_the_expected_count_and_is_reported() -> None:
    assert apply_holds(2, FIVE, HOLDS, limits=LIMITS) == HoldResult(
        5, (*HOLDS, "Scale-down is blocked; keeping 5.")
    )


def test_hold_does_not_block_scale_up() -> None:
    assert apply_holds(7, FIVE, HOLDS, limits=LIMITS) == HoldResult(7, HOLDS)


def test_scale_down_proceeds_without_a_hold() -> None:
    assert apply_holds(2, FIVE, (), limits=LIMITS) == HoldResult(2, ())


def test_max_replicas_wins_over_a_hold() -> None:
    assert apply_holds(3, FIVE, HOLDS, limits=ReplicaLimits(replicas_max=4)).replicas == 4


@pytest.mark.parametrize(("is_forced", "replicas"), [(True, 2), (False, 5)])
def test_only_a_forced_override_bypasses_a_hold(*, is_forced: bool, replicas: int) -> None:
    counts = ReplicaCounts(expect=5, current=5, override=2, is_forced=is_forced)

    assert apply_holds(2, counts, HOLDS, limits=LIMITS).replicas == replicas


@pytest.mark.parametrize(
    ("live", "messages"),
    [
        ({1, 2, 3}, ()),
        (set(), ()),
        ({1, 3}, (f"Member 2 is missing below live member 3{GAP_SUFFIX}",)),
        (
            {12},
            (
                (
                    "Members 1, 2, 3, 4, 5, 6, 7, 8 and 3 more are missing below live member 12"
                    f"{GAP_SUFFIX}"
                ),
            ),
        ),
    ],
)
def test_gap_in_live_indexes_causes_a_hold(live: set[int], messages: tuple[str, ...]) -> None:
    assert gap_holds(live) == messages


def test_large_clock_offset_causes_a_hold() -> None:
    assert clock_holds(-30_000) == ()
    assert clock_holds(-31_500) == ("The local clock is off by 31.5 s; synchronize it.",)
