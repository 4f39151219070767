"""NodeResourcesBalancedAllocation: prefers nodes whose utilization becomes more even.

The score compares the balance with and without the pod. Non-zero request defaults do not apply.
"""

from collections.abc import Sequence
from typing import Final

import numpy as np

from springtide.engine.scheduler.framework.interface import RowSelection
from springtide.engine.scheduler.framework.requests import pod_requests
from springtide.engine.scheduler.scoring.amounts import ScoredResource, actual_amounts, or_one
from springtide.engine.scheduler.scoring.interface import (
    SCORE_MAX,
    UNSCORED,
    ScoreResult,
    unnormalized,
)
from springtide.engine.scheduler.scoring.pod_info import ScoringPodInfo
from springtide.model.columns import Bool, Float64, Int64
from springtide.model.ledger import Ledger
from springtide.model.plugin_arguments import ResourceSpec

HALF: Final = SCORE_MAX // 2
PAIR: Final = 2


class BalancedAllocation:
    """The NodeResourcesBalancedAllocation plugin of kube-scheduler since 1.36."""

    name = "NodeResourcesBalancedAllocation"

    def __init__(self, resources: tuple[ResourceSpec, ...]) -> None:
        self._resources = resources

    def score(self, info: ScoringPodInfo, ledger: Ledger, selected: RowSelection) -> ScoreResult:
        requested = pod_requests(info.base.spec)
        if not any(requested.get(resource.name) for resource in self._resources):
            return UNSCORED
        amounts = list(actual_amounts(self._resources, requested, ledger, selected))
        return unnormalized(balance_scores(amounts, len(selected.rows)))


def balance_scores(amounts: Sequence[ScoredResource], rows: int) -> Int64:
    if len(amounts) < PAIR:
        return np.full(rows, HALF + HALF // 2, np.int64)
    allocatable = np.array([amount.allocatable for amount in amounts])[:, None]
    used = np.array([(amount.used + amount.requested, amount.used) for amount in amounts])
    counted = allocatable != 0
    fractions = np.minimum(used / or_one(allocatable), 1.0) * counted
    after, before = ((1 - _deviation(fractions, counted)) * SCORE_MAX).astype(np.int64)
    scores: Int64 = HALF + (HALF + after - before) // 2
    return scores


def _deviation(fractions: Float64, counted: Bool) -> Float64:
    """Return the standard deviation of the utilizations of the resources, the first axis."""
    # For two values it is half their difference, which has less rounding error.
    if len(fractions) == PAIR:
        of_two: Float64 = np.abs(fractions[0] - fractions[1]) * (counted[0] & counted[1]) / PAIR
        return of_two
    count = counted.sum(axis=0)
    span = fractions.max(axis=0) - np.where(counted, fractions, 1.0).min(axis=0)
    distances = (fractions - sum(fractions) / or_one(count)) * counted
    general = np.sqrt(sum(distances * distances) / or_one(count))
    return np.where(count == PAIR, span / PAIR, general)
