"""BestFit: the node on which the least CPU and GPU would be left."""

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
"""A node in use whose GPUs suffice scores 50 to 100, one that must give an idle GPU 33 to 50."""

SAME_KIND_SCORE: Final = 75
MIXED_KIND_SCORE: Final = 50
EMPTY_NODE_SCORE: Final = 25
USAGE_SCORE_MAX: Final = 25


class RandomFit:
    """Chance is that of the setting; whole GPUs are the lowest idle ones, as with other policies."""

    def __init__(self, setting: TraceContext) -> None:
        self._state = setting.state
        self._rng = setting.rng

    def score(self, shape: PodShape, rows: Sequence[int], scores: ScoreBuffer) -> None:
        """Score every node alike."""
        for row in rows:
            scores[row] = 0

    def chosen(self, scores: Float64) -> int:
        """Return one of the rows that take the pod, the first where none does."""
        rows = np.flatnonzero(scores == 0)
        return int(rows[self._rng.choice_index(len(rows))]) if len(rows) else 0

    def devices(self, shape: PodShape, row: int) -> tuple[int, ...]:
        """Return whole GPUs, or one of those that have the part free."""
        free = self._state.gpus_free[row]
        if not shape.is_fractional:
            return idle_gpus(shape, free) if shape.gpus else ()
        fitting = [index for index, milli in enumerate(free) if milli >= shape.gpu_milli]
        return (fitting[self._rng.choice_index(len(fitting))],)

    def moved(self, row: int) -> None:
        """Pay no heed."""


class GpuPacking(HighestScore):
    """Pods without a GPU score nodes alike."""

    def score(self, shape: PodShape, rows: Sequence[int], scores: ScoreBuffer) -> None:
        """Score by what the GPUs that the pod would take have to do already."""
        for row in rows:
            scores[row] = self._scored(shape, row) if shape.gpus else 0

    def _scored(self, shape: PodShape, row: int) -> int:
        gpus = len(self.state.gpus_free[row])
        if self.state.idle[row] == gpus:
            return max(IDLE_GPU_SCORE_MIN - gpus, gpus)
        taken = fullest_fitting_gpus(shape, self.state, row)
        idle = taken.count(GPU_MILLI)
        if idle:
            return max(SHARED_GPU_SCORE_MIN - idle, IDLE_GPU_SCORE_MIN)
        free = sum(100 * milli // GPU_MILLI for milli in taken)
        return max(100 - free // 10, SHARED_GPU_SCORE_MIN)


class GpuClustering(HighestScore):
    """Pods without a GPU score nodes alike, and are of no kind."""

    def score(self, shape: PodShape, rows: Sequence[int], scores: ScoreBuffer) -> None:
        """Score by which kinds a node has, and a little by how full it is."""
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
    """All nodes are equal, so the first wins."""

    def score(self, shape: PodShape, rows: Sequence[int], scores: ScoreBuffer) -> None:
        """Score every node alike."""
        for row in rows:
            scores[row] = 0


class DotProd(HighestScore):
    """The smaller the product of free and asked shares, the better."""

    def score(self, shape: PodShape, rows: Sequence[int], scores: ScoreBuffer) -> None:
        """Score by one less the mean of the products, in hundredths."""
        cpu_free, total_free = self.state.cpu_free, self.state.total_free
        cpu_share = shape.cpu_milli / CPU_MILLI_MAX
        gpu_share = shape.total_milli / GPUS_MILLI_MAX
        for row in rows:
            cpu = cpu_free[row] / CPU_MILLI_MAX * cpu_share
            gpu = total_free[row] / GPUS_MILLI_MAX * gpu_share
            scores[row] = int(100 * (1 - (cpu + gpu) / 2))


class BestFit(HighestScore):
    """Scores are then stretched to 0..100 over the nodes that fit, which moves no maximum and no tie."""

    def score(self, shape: PodShape, rows: Sequence[int], scores: ScoreBuffer) -> None:
        """Score by what would be left, each as a share of the largest node's."""
        cpu_free, total_free = self.state.cpu_free, self.state.total_free
        cpu_milli, total_milli = shape.cpu_milli, shape.total_milli
        for row in rows:
            cpu_left = (cpu_free[row] - cpu_milli) / CPU_MILLI_MAX
            gpu_left = (total_free[row] - total_milli) / GPUS_MILLI_MAX
            scores[row] = int(100 * (1 - 0.5 * cpu_left - 0.5 * gpu_left))
