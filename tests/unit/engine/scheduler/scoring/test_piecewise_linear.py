"""The piecewise linear function from utilization to score."""

import numpy as np
import pytest

from springtide.engine.scheduler.scoring.piecewise_linear import PiecewiseLinear, round_half_up
from springtide.model.plugin_arguments import ShapePoint

SHAPE = (ShapePoint(10, 3), ShapePoint(20, 7), ShapePoint(50, 2))


@pytest.mark.parametrize(
    ("used", "capacity", "expected"),
    [
        pytest.param(0, 100, 30, id="before the first point"),
        pytest.param(13, 100, 42, id="rising"),
        pytest.param(22, 100, 67, id="falling, towards the score before"),
        pytest.param(80, 100, 20, id="after the last point"),
        pytest.param(300, 100, 20, id="overcommitted"),
        pytest.param(0, 0, 20, id="zero capacity"),
    ],
)
def test_score_is_interpolated_between_points(used: int, capacity: int, expected: int) -> None:
    scores = PiecewiseLinear(SHAPE).at(np.array([used]), np.array([capacity]))

    assert scores.tolist() == [expected]


def test_halves_are_rounded_up() -> None:
    values = np.array([0.0, 0.49999999999999994, 0.5, 1.5, 2.4])

    assert round_half_up(values).tolist() == [0, 0, 1, 2, 2]
