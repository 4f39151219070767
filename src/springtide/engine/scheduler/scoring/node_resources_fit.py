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
        self._score_function = _scorer(strategy)

    def score(self, ask: ScoringPodInfo, ledger: Ledger, selected: RowSelection) -> ScoreResult:
        requested = nonzero_requests(ask.framework.spec)
        amounts = list(nonzero_amounts(self._resources, requested, ledger, selected))
        return unnormalized(self._score_function(amounts, len(selected.rows)))


def _scorer(strategy: ScoringStrategy) -> ResourceScorer:
    if strategy.type == RATIO:
        line = PiecewiseLinear((strategy.requested_to_capacity_ratio or CapacityRatio()).shape)
        return lambda amounts, rows: _by_line(line, amounts, rows)
    of_each = _BY_TYPE[strategy.type]
    return lambda amounts, rows: _average(of_each, amounts, rows)


def _least(needed: Int64, allocatable: Int64) -> Int64:
    return np.where(
        needed > allocatable, 0, (allocatable - needed) * SCORE_MAX // or_one(allocatable)
    )


def _most(needed: Int64, allocatable: Int64) -> Int64:
    return np.minimum(needed, allocatable) * SCORE_MAX // or_one(allocatable)


_BY_TYPE: Final[Mapping[str, Callable[[Int64, Int64], Int64]]] = {
    LEAST_ALLOCATED: _least,
    MOST_ALLOCATED: _most,
}


def _average(
    of_each: Callable[[Int64, Int64], Int64], amounts: Sequence[ScoredResource], rows: int
) -> Int64:
    """Return the weighted mean over the resources that a row has."""
    sums: Int64 = np.zeros(rows, np.int64)
    weights: Int64 = np.zeros(rows, np.int64)
    for each in amounts:
        weight = np.where(each.there == 0, 0, each.weight)
        sums += weight * of_each(each.used + each.asked, each.there)
        weights += weight
    return sums // or_one(weights)


def _by_line(line: PiecewiseLinear, amounts: Sequence[ScoredResource], rows: int) -> Int64:
    """Return the weighted mean over the resources with a non-zero score."""
    sums: Int64 = np.zeros(rows, np.int64)
    weights: Int64 = np.zeros(rows, np.int64)
    for each in amounts:
        scores = line.at(each.used + each.asked, each.there)
        weight = np.where((each.there == 0) | (scores == 0), 0, each.weight)
        sums += weight * scores
        weights += weight
    return round_half_up(sums / or_one(weights))
