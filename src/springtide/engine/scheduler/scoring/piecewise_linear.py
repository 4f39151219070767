"""An integer piecewise linear function from utilization in percent to a score."""

from collections.abc import Sequence
from functools import lru_cache
from typing import Final

import numpy as np

from springtide.engine.scheduler.scoring.interface import SCORE_MAX
from springtide.model.columns import Float64, Int64
from springtide.model.plugin_arguments import ShapePoint

UTILIZATION_MAX: Final = 100
POINT_SCORE_MAX: Final = 10
SHAPES_MAX: Final = 64


class PiecewiseLinear:
    """Interpolates between points, and is constant outside them."""

    def __init__(self, shape: Sequence[ShapePoint]) -> None:
        self._scores = _by_percent(tuple(shape))

    def at(self, used: Int64, capacity: Int64) -> Int64:
        """Return the score for `used` out of `capacity`. Zero capacity counts as full."""
        full = (used > capacity) | (capacity == 0)
        # Keep upstream's order of operations, so that huge amounts overflow identically.
        percent = used * UTILIZATION_MAX // np.maximum(capacity, 1)
        utilization = np.where(full, UTILIZATION_MAX, percent)
        return self._scores.take(np.clip(utilization, 0, UTILIZATION_MAX))


@lru_cache(maxsize=SHAPES_MAX)
def _by_percent(shape: tuple[ShapePoint, ...]) -> Int64:
    return np.array([_at(percent, shape) for percent in range(UTILIZATION_MAX + 1)])


def _at(utilization: int, shape: Sequence[ShapePoint]) -> int:
    scale = SCORE_MAX // POINT_SCORE_MAX
    for index, point in enumerate(shape):
        if utilization <= point.utilization:
            if index == 0:
                return point.score * scale
            before = shape[index - 1]
            rise = (point.score - before.score) * scale
            run = point.utilization - before.utilization
            # Truncate towards zero, even on a negative slope.
            delta = abs(rise) * (utilization - before.utilization) // run
            return before.score * scale + (delta if rise > 0 else -delta)
    return shape[-1].score * scale


def round_half_up(values: Float64) -> Int64:
    """Round non-negative values to the nearest integer, with halves rounded up."""
    whole = np.floor(values)
    return (whole + (values - whole >= 0.5)).astype(np.int64)  # noqa: PLR2004 - a half
