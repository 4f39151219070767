"""Fragmentation gradient descent (FGD).

A placement scores 100 / (1 + e^-d), truncated, where d is the reduction in the node's fragmentation
in whole GPUs. A fractional request is tried on every GPU that fits; other pods have one placement
per node.
"""

from bisect import insort
from collections.abc import Sequence
from math import exp
from typing import Final

from springtide.engine.trace.policy import ScoreBuffer, TraceContext
from springtide.engine.trace.shape import PodShape
from springtide.model.trace import GPU_MILLI
from springtide.policies.published.scoring import HighestScore, idle_gpus

CACHE_ENTRIES_MAX: Final = 2**17


class _Node:
    """A node's GPU model, CPU level and free GPU amounts, with its fragmentation."""

    __slots__ = ("amount", "gpus", "key")

    def __init__(self, key: tuple[str, int, tuple[int, ...]], amount: float) -> None:
        self.key = key
        self.gpus = key[2]
        self.amount = amount


class Fgd(HighestScore):
    """Minimizes fragmentation; scores are cached by node state, which many nodes share."""

    def __init__(self, context: TraceContext, *, entries_max: int = CACHE_ENTRIES_MAX) -> None:
        super().__init__(context)
        self._entries_max = entries_max
        self._measure = context.fragmentation
        self._nodes = [self._node(row) for row in range(len(self.state.models))]
        self._score_cache: dict[tuple[object, ...], int] = {}

    def score(self, shape: PodShape, rows: Sequence[int], scores: ScoreBuffer) -> None:
        """Score each node by its best placement."""
        cpu_free, nodes, level = self.state.cpu_free, self._nodes, self._measure.level
        cached = self._score_cache
        request = shape.gpus, shape.gpu_milli
        for row in rows:
            node = nodes[row]
            level_after = level(cpu_free[row] - shape.cpu_milli)
            key = request, level_after, node.key
            score = cached.get(key)
            if score is None:
                if len(cached) >= self._entries_max:
                    cached.clear()
                score = cached[key] = max(self._placement_scores(shape, node, level_after).values())
            scores[row] = score

    def devices(self, shape: PodShape, row: int) -> tuple[int, ...]:
        """Return whole GPUs, or the best-scoring one; ties go to the lowest index."""
        free = self.state.gpus_free[row]
        if not shape.is_fractional:
            return idle_gpus(shape, free)
        level_after = self._measure.level(self.state.cpu_free[row] - shape.cpu_milli)
        scores = self._placement_scores(shape, self._nodes[row], level_after)
        best = max(scores.values())
        return (next(index for index, milli in enumerate(free) if scores.get(milli) == best),)

    def moved(self, row: int) -> None:
        """Refresh the cached state of a changed node."""
        self._nodes[row] = self._node(row)

    def _node(self, row: int) -> _Node:
        state, measure = self.state, self._measure
        gpus = tuple(sorted(state.gpus_free[row]))
        key = state.models[row], measure.level(state.cpu_free[row]), gpus
        return _Node(key, measure.amount(*key))

    def _placement_scores(self, shape: PodShape, node: _Node, level_after: int) -> dict[int, int]:
        """Score each possible placement, keyed by the GPU's free amount before it."""
        if shape.is_fractional:
            fitting = {milli for milli in node.gpus if milli >= shape.gpu_milli}
            after = {milli: _subtract(node.gpus, milli, shape.gpu_milli) for milli in fitting}
        else:
            untouched = len(node.gpus) - shape.gpus
            after = {GPU_MILLI: (*[0] * shape.gpus, *node.gpus[:untouched])}
        model, measure = node.key[0], self._measure
        return {
            milli: _score(node.amount - measure.amount(model, level_after, gpus))
            for milli, gpus in after.items()
        }


def _subtract(gpus: tuple[int, ...], milli: int, request_milli: int) -> tuple[int, ...]:
    """Return the sorted free amounts after allocating from a GPU with `milli` free."""
    remaining = list(gpus)
    remaining.remove(milli)
    insort(remaining, milli - request_milli)
    return tuple(remaining)


def _score(gain_milli: float) -> int:
    return int(100 / (1 + exp(-gain_milli / GPU_MILLI)))
