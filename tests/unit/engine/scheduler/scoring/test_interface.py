"""Score normalization."""

import numpy as np
import pytest

from springtide.engine.scheduler.scoring.interface import normalize


@pytest.mark.parametrize(
    ("raw", "reverse", "expected"),
    [
        pytest.param([0, 1, 2], True, [100, 50, 0], id="reversed"),
        pytest.param([0, 1, 3], True, [100, 67, 0], id="reversed and rounded"),
        pytest.param([2, 5, 10], False, [20, 50, 100], id="not reversed"),
        pytest.param([0, 0], True, [100, 100], id="all alike"),
        pytest.param([0, 0], False, [0, 0], id="all scores zero"),
        pytest.param([], False, [], id="no rows"),
    ],
)
def test_scores_are_normalized_by_the_highest(
    raw: list[int], expected: list[int], *, reverse: bool
) -> None:
    result = normalize(np.array(raw, np.int64), reverse=reverse)

    assert result.normalized.tolist() == expected
    assert result.raw.tolist() == raw
