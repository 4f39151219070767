"""NodeResourcesFit: scores a node's utilization with the pod added.

The strategies are LeastAllocated, MostAllocated and RequestedToCapacityRatio. Non-zero request
defaults apply to incoming and existing pods.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Final, TypeAlias

import numpy as np

from springtide.engine.scheduler.framework.interface import RowSelection
from springtide.engine.scheduler.framework.nonzero_requests import nonzero_requests
from springtide.engine.scheduler.scoring.amounts import (
    Quantities,
    ScoredResource,
    nonzero_amounts,
    or_one,
    quotient,
)
from springtide.engine.scheduler.scoring.interface import SCORE_MAX, ScoreResult, unnormalized
from springtide.engine.scheduler.scoring.piecewise_linear import PiecewiseLinear, round_half_up
from springtide.engine.scheduler.scoring.pod_info import ScoringPodInfo
from springtide.model.columns import Float64, Int64
from springtide.model.ledger import Ledger
from springtide.model.plugin_arguments import CapacityRatio, ScoringStrategy

LEAST_ALLOCATED: Final = "LeastAllocated"
MOST_ALLOCATED: Final = "MostAllocated"
RATIO: Final = "RequestedToCapacityRatio"

ResourceScorer: TypeAlias = Callable[[Sequence[ScoredResource], int], Quantities]
"""Maps resources and a row count to one score per row."""


class NodeResourcesFitScore:
    name = "NodeResourcesFit"

    def __init__(self, strategy: ScoringStrategy) -> None:
        self._resources = strategy.resources
        self._score_function = resource_scorer(strategy)

    def score(self, info: ScoringPodInfo, ledger: Ledger, selected: RowSelection) -> ScoreResult:
        requested = nonzero_requests(info.base.spec)
        amounts = list(nonzero_amounts(self._resources, requested, ledger, selected))
        return unnormalized(self._score_function(amounts, len(selected.rows)).astype(np.int64))


def resource_scorer(strategy: ScoringStrategy) -> ResourceScorer:
    if strategy.type == RATIO:
        curve = PiecewiseLinear((strategy.requested_to_capacity_ratio or CapacityRatio()).shape)
        return lambda amounts, rows: _by_curve(curve, amounts, rows)
    score_one = _BY_TYPE[strategy.type]
    return lambda amounts, rows: _average(score_one, amounts, rows)


def _least_allocated(amount: ScoredResource) -> Float64:
    free = np.maximum(amount.allocatable - amount.used - amount.requested, 0)
    return quotient(free * SCORE_MAX, amount.allocatable)


def _most_allocated(amount: ScoredResource) -> Float64:
    needed = np.minimum(amount.used + amount.requested, amount.allocatable)
    return quotient(needed * SCORE_MAX, amount.allocatable)


_BY_TYPE: Final[Mapping[str, Callable[[ScoredResource], Float64]]] = {
    LEAST_ALLOCATED: _least_allocated,
    MOST_ALLOCATED: _most_allocated,
}


def _average(
    score_one: Callable[[ScoredResource], Float64], amounts: Sequence[ScoredResource], rows: int
) -> Float64:
    """Return the weighted mean over the resources that a row has. The others score 0."""
    sums: Float64 = np.zeros(rows)
    weights: Float64 = np.zeros(rows)
    for amount in amounts:
        sums = sums + amount.weight * score_one(amount)
        weights = weights + amount.weight * np.sign(amount.allocatable)
    return quotient(sums, weights)


def _by_curve(curve: PiecewiseLinear, amounts: Sequence[ScoredResource], rows: int) -> Int64:
    """Return the weighted mean over the resources with a non-zero score."""
    sums: Quantities = np.zeros(rows)
    weights: Quantities = np.zeros(rows)
    for amount in amounts:
        needed, allocatable = amount.used + amount.requested, amount.allocatable
        scores = curve.at(needed.astype(np.int64), allocatable.astype(np.int64))
        weight = np.where((allocatable == 0) | (scores == 0), 0, amount.weight)
        sums, weights = sums + weight * scores, weights + weight
    return round_half_up(sums / or_one(weights))
