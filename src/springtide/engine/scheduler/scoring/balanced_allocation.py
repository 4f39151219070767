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
from springtide.model.columns import Bool, Float64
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
        return unnormalized(balance_scores(amounts, len(selected.rows)).astype(np.int64))


def balance_scores(amounts: Sequence[ScoredResource], rows: int) -> Float64:
    if len(amounts) < PAIR:
        return np.full(rows, float(HALF + HALF // 2))
    counted = [amount.allocatable != 0 for amount in amounts]
    totals = [(amount, or_one(amount.allocatable)) for amount in amounts]
    before = _balance([np.minimum(item.used / total, 1.0) for item, total in totals], counted)
    after = [np.minimum((item.used + item.requested) / total, 1.0) for item, total in totals]
    scores: Float64 = np.floor((_balance(after, counted) + (3 * HALF - before)) * 0.5)
    return scores


def _balance(fractions: Sequence[Float64], counted: Sequence[Bool]) -> Float64:
    balance: Float64 = np.floor((1 - _deviation(fractions, counted)) * SCORE_MAX)
    return balance


def _deviation(utilizations: Sequence[Float64], included: Sequence[Bool]) -> Float64:
    """Return the standard deviation of the utilizations of the included resources."""
    # For two values it is half their difference, which has less rounding error.
    if len(utilizations) == PAIR:
        half = (included[0] & included[1]) / PAIR
        of_two: Float64 = np.abs(utilizations[0] - utilizations[1]) * half
        return of_two
    values, flags = np.split(np.array(np.broadcast_arrays(*utilizations, *included)), 2)
    fractions, counted = values * flags, flags != 0
    count = counted.sum(axis=0)
    span = fractions.max(axis=0) - np.where(counted, fractions, 1.0).min(axis=0)
    distances = (fractions - sum(fractions) / or_one(count)) * counted
    general = np.sqrt(sum(distances * distances) / or_one(count))
    deviation: Float64 = np.where(count == PAIR, span / PAIR, general)
    return deviation
