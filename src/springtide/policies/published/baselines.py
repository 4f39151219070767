"""Baselines: BestFit, DotProd, first fit, GPU clustering, GPU packing and random."""

from collections.abc import Sequence
from typing import Final

import numpy as np

from springtide.engine.trace.policy import ScoreBuffer, TraceContext
from springtide.engine.trace.shape import PodShape
from springtide.model.columns import Float64
from springtide.model.trace import GPU_MILLI
from springtide.policies.published.scoring import (
    CPU_MILLI_MAX,
    GPUS_MILLI_MAX,
    HighestScore,
    fullest_fitting_gpus,
    idle_gpus,
)

SHARED_GPU_SCORE_MIN: Final = 50
IDLE_GPU_SCORE_MIN: Final = 33
"""A busy node scores 50 to 100 if its busy GPUs suffice, and 33 to 50 otherwise."""

SAME_KIND_SCORE: Final = 75
MIXED_KIND_SCORE: Final = 50
EMPTY_NODE_SCORE: Final = 25
USAGE_SCORE_MAX: Final = 25


class RandomFit:
    """Picks a random feasible node, and a random GPU for a fractional request."""

    def __init__(self, context: TraceContext) -> None:
        self._state = context.state
        self._rng = context.rng

    def score(self, shape: PodShape, rows: Sequence[int], scores: ScoreBuffer) -> None:
        for row in rows:
            scores[row] = 0

    def chosen(self, scores: Float64) -> int:
        """Return a random feasible row, or 0 if there is none."""
        rows = np.flatnonzero(scores == 0)
        return int(rows[self._rng.choice_index(len(rows))]) if len(rows) else 0

    def devices(self, shape: PodShape, row: int) -> tuple[int, ...]:
        free = self._state.gpus_free[row]
        if not shape.is_fractional:
            return idle_gpus(shape, free) if shape.gpus else ()
        fitting = [index for index, milli in enumerate(free) if milli >= shape.gpu_milli]
        return (fitting[self._rng.choice_index(len(fitting))],)

    def moved(self, row: int) -> None:
        """Do nothing."""


class GpuPacking(HighestScore):
    """Prefers busy GPUs, then busy nodes. Pods without GPUs score all nodes equally."""

    def score(self, shape: PodShape, rows: Sequence[int], scores: ScoreBuffer) -> None:
        for row in rows:
            scores[row] = self._score_node(shape, row) if shape.gpus else 0

    def _score_node(self, shape: PodShape, row: int) -> int:
        gpus = len(self.state.gpus_free[row])
        if self.state.idle[row] == gpus:
            return max(IDLE_GPU_SCORE_MIN - gpus, gpus)
        gpus_free = fullest_fitting_gpus(shape, self.state, row)
        idle = gpus_free.count(GPU_MILLI)
        if idle:
            return max(SHARED_GPU_SCORE_MIN - idle, IDLE_GPU_SCORE_MIN)
        free = sum(100 * milli // GPU_MILLI for milli in gpus_free)
        return max(100 - free // 10, SHARED_GPU_SCORE_MIN)


class GpuClustering(HighestScore):
    """Groups pods by their GPU count. Pods without GPUs score all nodes equally."""

    def score(self, shape: PodShape, rows: Sequence[int], scores: ScoreBuffer) -> None:
        """Score by the kinds of pods on a node, then by its GPU usage."""
        state, kind = self.state, shape.kind
        for row in rows:
            if not shape.gpus:
                scores[row] = 0
                continue
            used = USAGE_SCORE_MAX * (GPUS_MILLI_MAX - state.total_free[row]) // GPUS_MILLI_MAX
            scores[row] = used + _affinity_score(kind, state.kinds[row])


def _affinity_score(kind: str, kinds: frozenset[str]) -> int:
    if not kinds:
        return EMPTY_NODE_SCORE
    if kind not in kinds:
        return 0
    return SAME_KIND_SCORE if len(kinds) == 1 else MIXED_KIND_SCORE


class FirstFit(HighestScore):
    """Scores all nodes equally, so the lowest-ranked feasible node wins."""

    def score(self, shape: PodShape, rows: Sequence[int], scores: ScoreBuffer) -> None:
        for row in rows:
            scores[row] = 0


class DotProd(HighestScore):
    """Prefers the smallest dot product of free and requested resources."""

    def score(self, shape: PodShape, rows: Sequence[int], scores: ScoreBuffer) -> None:
        cpu_free, total_free = self.state.cpu_free, self.state.total_free
        cpu_share = shape.cpu_milli / CPU_MILLI_MAX
        gpu_share = shape.total_milli / GPUS_MILLI_MAX
        for row in rows:
            cpu = cpu_free[row] / CPU_MILLI_MAX * cpu_share
            gpu = total_free[row] / GPUS_MILLI_MAX * gpu_share
            scores[row] = int(100 * (1 - (cpu + gpu) / 2))


class BestFit(HighestScore):
    """Prefers the node with the least CPU and GPU left.

    The original also normalizes scores to 0..100, which changes neither maxima nor ties.
    """

    def score(self, shape: PodShape, rows: Sequence[int], scores: ScoreBuffer) -> None:
        """Score by the remaining resources, relative to the largest node."""
        cpu_free, total_free = self.state.cpu_free, self.state.total_free
        cpu_milli, total_milli = shape.cpu_milli, shape.total_milli
        for row in rows:
            cpu_left = (cpu_free[row] - cpu_milli) / CPU_MILLI_MAX
            gpu_left = (total_free[row] - total_milli) / GPUS_MILLI_MAX
            scores[row] = int(100 * (1 - 0.5 * cpu_left - 0.5 * gpu_left))
