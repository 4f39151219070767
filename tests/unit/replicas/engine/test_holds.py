"""Holds that block a scale-down from five to two."""

import pytest

from springtide.replicas.engine.evaluation import ReplicaCounts
from springtide.replicas.engine.holds import HoldResult, apply_holds, clock_holds, gap_holds
from springtide.replicas.model.limits import ReplicaLimits

FIVE = ReplicaCounts(expect=5, current=5)
LIMITS = ReplicaLimits(replicas_max=20)
GAP_SUFFIX = "; scale-down waits until the gap is closed."
WHY = ("The owners differ.",)


def test_a_hold_keeps_what_is_expected_and_is_told() -> None:
    assert apply_holds(2, FIVE, WHY, limits=LIMITS) == HoldResult(
        5, (*WHY, "Scale-down is blocked; keeping 5.")
    )


def test_a_hold_keeps_nobody_from_growing() -> None:
    assert apply_holds(7, FIVE, WHY, limits=LIMITS) == HoldResult(7, WHY)


def test_without_a_hold_it_shrinks() -> None:
    assert apply_holds(2, FIVE, (), limits=LIMITS) == HoldResult(2, ())


def test_the_largest_number_allowed_goes_before_a_hold() -> None:
    assert apply_holds(3, FIVE, WHY, limits=ReplicaLimits(replicas_max=4)).replicas == 4


@pytest.mark.parametrize(("is_forced", "replicas"), [(True, 2), (False, 5)])
def test_only_a_forced_order_goes_past_a_hold(*, is_forced: bool, replicas: int) -> None:
    ordered = ReplicaCounts(expect=5, current=5, ordered=2, is_forced=is_forced)

    assert apply_holds(2, ordered, WHY, limits=LIMITS).replicas == replicas


@pytest.mark.parametrize(
    ("live", "words"),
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
def test_numbers_of_those_who_live_have_no_gap(live: set[int], words: tuple[str, ...]) -> None:
    assert gap_holds(live) == words


def test_a_clock_that_is_far_off_sends_nobody_away() -> None:
    assert clock_holds(-30_000) == ()
    assert clock_holds(-31_500) == ("The local clock is off by 31.5 s; synchronize it.",)
