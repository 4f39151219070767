"""NodeResourcesFit: scores a node's utilization with the pod added.

The strategies are LeastAllocated, MostAllocated and RequestedToCapacityRatio. Non-zero request
defaults apply to incoming and existing pods.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Final, TypeAlias

import numpy as np

from springtide.engine.scheduler.framework.interface import RowSelection
from springtide.engine.scheduler.framework.nonzero_requests import nonzero_requests
from springtide.engine.scheduler.scoring.amounts import ScoredResource, nonzero_amounts, or_one
from springtide.engine.scheduler.scoring.interface import SCORE_MAX, ScoreResult, unnormalized
from springtide.engine.scheduler.scoring.piecewise_linear import PiecewiseLinear, round_half_up
from springtide.engine.scheduler.scoring.pod_info import ScoringPodInfo
from springtide.model.columns import Int64
from springtide.model.ledger import Ledger
from springtide.model.plugin_arguments import CapacityRatio, ScoringStrategy

LEAST_ALLOCATED: Final = "LeastAllocated"
MOST_ALLOCATED: Final = "MostAllocated"
RATIO: Final = "RequestedToCapacityRatio"

ResourceScorer: TypeAlias = Callable[[Sequence[ScoredResource], int], Int64]
"""Maps resources and a row count to one score per row."""


class NodeResourcesFitScore:
    name = "NodeResourcesFit"

    def __init__(self, strategy: ScoringStrategy) -> None:
        self._resources = strategy.resources
        self._score_function = resource_scorer(strategy)

    def score(self, info: ScoringPodInfo, ledger: Ledger, selected: RowSelection) -> ScoreResult:
        requested = nonzero_requests(info.base.spec)
        amounts = list(nonzero_amounts(self._resources, requested, ledger, selected))
        return unnormalized(self._score_function(amounts, len(selected.rows)))


def resource_scorer(strategy: ScoringStrategy) -> ResourceScorer:
    if strategy.type == RATIO:
        curve = PiecewiseLinear((strategy.requested_to_capacity_ratio or CapacityRatio()).shape)
        return lambda amounts, rows: _by_curve(curve, amounts, rows)
    score_one = _BY_TYPE[strategy.type]
    return lambda amounts, rows: _average(score_one, amounts, rows)


def _least_allocated(needed: Int64, allocatable: Int64) -> Int64:
    free: Int64 = np.maximum(allocatable - needed, 0)
    return free * SCORE_MAX // or_one(allocatable)


def _most_allocated(needed: Int64, allocatable: Int64) -> Int64:
    return np.minimum(needed, allocatable) * SCORE_MAX // or_one(allocatable)


_BY_TYPE: Final[Mapping[str, Callable[[Int64, Int64], Int64]]] = {
    LEAST_ALLOCATED: _least_allocated,
    MOST_ALLOCATED: _most_allocated,
}


def _average(
    score_one: Callable[[Int64, Int64], Int64], amounts: Sequence[ScoredResource], rows: int
) -> Int64:
    """Return the weighted mean over the resources that a row has."""
    sums: Int64 = np.zeros(rows, np.int64)
    weights: Int64 = np.zeros(rows, np.int64)
    for amount in amounts:
        weight = (amount.allocatable != 0) * amount.weight
        sums += weight * score_one(amount.used + amount.requested, amount.allocatable)
        weights += weight
    return sums // or_one(weights)


def _by_curve(curve: PiecewiseLinear, amounts: Sequence[ScoredResource], rows: int) -> Int64:
    """Return the weighted mean over the resources with a non-zero score."""
    sums: Int64 = np.zeros(rows, np.int64)
    weights: Int64 = np.zeros(rows, np.int64)
    for amount in amounts:
        scores = curve.at(amount.used + amount.requested, amount.allocatable)
        weight = np.where((amount.allocatable == 0) | (scores == 0), 0, amount.weight)
        sums += weight * scores
        weights += weight
    return round_half_up(sums / or_one(weights))
