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
    after = _balance([amount.used + amount.requested for amount in amounts], amounts, rows)
    before = _balance([amount.used for amount in amounts], amounts, rows)
    return HALF + (HALF + after - before) // 2


def _balance(used: Sequence[Int64], amounts: Sequence[ScoredResource], rows: int) -> Int64:
    """Return 100 times (1 minus the standard deviation of the utilizations)."""
    fractions = _Fractions(rows)
    for usage, amount in zip(used, amounts, strict=True):
        fractions.add(usage, amount.allocatable)
    return ((1 - fractions.deviation()) * SCORE_MAX).astype(np.int64)


class _Fractions:
    """Per-row utilization of each resource that the node has."""

    def __init__(self, rows: int) -> None:
        self._fractions: list[Float64] = []
        self._counted: list[Bool] = []
        self._count: Int64 = np.zeros(rows, np.int64)
        self._total: Float64 = np.zeros(rows)

    def add(self, used: Int64, allocatable: Int64) -> None:
        counted = allocatable != 0
        fraction = np.where(counted, np.minimum(used / or_one(allocatable), 1.0), 0.0)
        self._fractions.append(fraction)
        self._counted.append(counted)
        self._count += counted
        self._total += fraction

    def deviation(self) -> Float64:
        """Return the standard deviation per row."""
        if not self._fractions:
            return self._total
        # For two values it is half their difference, which has less rounding error.
        of_two = np.where(self._count == PAIR, self._range() / PAIR, 0.0)
        if len(self._fractions) <= PAIR:
            return of_two
        return np.where(self._count > PAIR, self._general_deviation(), of_two)

    def _general_deviation(self) -> Float64:
        count = or_one(self._count)
        mean = self._total / count
        squares = np.zeros_like(mean)
        for value, counted in zip(self._fractions, self._counted, strict=True):
            squares += np.where(counted, (value - mean) * (value - mean), 0.0)
        return np.sqrt(squares / count)

    def _range(self) -> Float64:
        if len(self._fractions) == PAIR:
            return np.abs(self._fractions[0] - self._fractions[1])
        highest = np.maximum.reduce(self._fractions)
        pairs = zip(self._fractions, self._counted, strict=True)
        lowest = np.minimum.reduce([np.where(counted, value, 1.0) for value, counted in pairs])
        span: Float64 = highest - lowest
        return span
