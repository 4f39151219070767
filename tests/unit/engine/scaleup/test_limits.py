"""Node and time limits of an estimate."""

import pytest

from springtide.engine.scaleup.limits import (
    EstimationLimiter,
    EstimationThreshold,
    cluster_threshold,
    group_threshold,
)
from tests.support.harness.estimator import ManualClock


def test_many_nodes_are_granted_as_far_as_the_limit_goes() -> None:
    limiter = EstimationLimiter([EstimationThreshold(5)], ManualClock())

    assert [limiter.permit(3), limiter.permit(3), limiter.permit(3)] == [3, 2, 0]


def test_without_a_bound_everything_is_granted() -> None:
    limiter = EstimationLimiter([EstimationThreshold(), EstimationThreshold()], ManualClock())

    assert limiter.permit(10_000) == 10_000


@pytest.mark.parametrize(
    ("sizes", "expected"),
    [([(10, 3)], 7), ([(10, 3), (5, 4)], 8), ([(3, 3)], -1), ([(3, 9), (5, 4)], 1), ([], -1)],
)
def test_group_threshold_is_the_sum_of_remaining_sizes(
    sizes: list[tuple[int, int]], expected: int
) -> None:
    assert group_threshold(sizes) == EstimationThreshold(expected)


@pytest.mark.parametrize(
    ("total_max", "count", "expected"), [(0, 50, 0), (10, 4, 6), (10, 10, -1), (10, 12, -1)]
)
def test_cluster_threshold_is_the_remaining_node_count(
    total_max: int, count: int, expected: int
) -> None:
    assert cluster_threshold(total_max, count) == EstimationThreshold(expected)
