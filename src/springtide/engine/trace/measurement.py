"""Measures a sequence of placements: curves over arrivals and the final state.

Placements from a policy, the extender or a recording are measured alike. Overcommitting a GPU or
node fails an assertion.
"""

from collections import Counter
from collections.abc import Sequence
from functools import reduce
from operator import add

import numpy as np

from springtide.engine.trace.fragmentation import LABELS, FragmentationMeasure
from springtide.engine.trace.run import NOWHERE, TraceRun
from springtide.engine.trace.shape import KINDS, PodShape, shape_of
from springtide.engine.trace.state import PODS_MAX, TraceCluster
from springtide.engine.trace.workload import TraceWorkload
from springtide.model.trace import GPU_MILLI


def measure_run(
    workload: TraceWorkload,
    placed: Sequence[tuple[int, tuple[int, ...]]],
    *,
    fragmentation: FragmentationMeasure | None = None,
) -> TraceRun:
    """Measure (row, GPU indices) placements for the first arrivals; -1 means failed."""
    shapes = [shape_of(pod) for pod in workload.pods]
    arrivals = [shapes[index] for index in workload.arrivals[: len(placed)].tolist()]
    tracker = _FragmentationTracker(
        workload, fragmentation or FragmentationMeasure(workload.typical)
    )
    frag_milli = [tracker.place(*pair) for pair in zip(placed, arrivals, strict=True)]
    rows = np.array([row for row, _ in placed], np.int32)
    requested_milli = np.array([shape.total_milli for shape in arrivals], np.int64)
    state, capacity = tracker.state, workload.capacity
    return TraceRun(
        nodes=rows,
        devices=tuple(devices for _, devices in placed),
        arrived_milli=np.cumsum(requested_milli),
        used_milli=np.cumsum(np.where(rows == NOWHERE, 0, requested_milli)),
        frag_milli=np.array(frag_milli, np.float64),
        labels=tracker.labels(),
        cpu_used_milli=capacity.cpu_milli - sum(state.cpu_free),
        memory_used_mib=capacity.memory_mib - sum(state.memory_free),
        nodes_used=sum(slots < PODS_MAX for slots in state.slots_free),
        gpus_touched=sum(free < GPU_MILLI for gpus in state.gpus_free for free in gpus),
        capacity=capacity,
        failed_by_class=_failed(placed, arrivals),
    )


class _FragmentationTracker:
    """Reapplies placements and tracks total fragmentation."""

    def __init__(self, workload: TraceWorkload, fragmentation: FragmentationMeasure) -> None:
        self.state = TraceCluster(workload.nodes)
        self._fragmentation = fragmentation
        self._amounts = [self._amount(row) for row in range(len(workload.nodes))]
        # Not sum(), which compensates for rounding and so changes the results.
        self._total = reduce(add, self._amounts, 0.0)

    def place(self, placed: tuple[int, tuple[int, ...]], shape: PodShape) -> float:
        """Place one pod and return the cluster's fragmentation."""
        row, devices = placed
        if row != NOWHERE:
            self.state.take(row, shape, devices)
            amount = self._amount(row)
            self._total += amount - self._amounts[row]
            self._amounts[row] = amount
        return self._total

    def labels(self) -> dict[str, float]:
        """Return the cluster's idle GPU milli by category."""
        rows = range(len(self._amounts))
        per_node = [self._fragmentation.labels(*self._node(row)) for row in rows]
        totals = (reduce(add, column) for column in zip(*per_node, strict=True))
        return dict(zip(LABELS, totals, strict=True))

    def _amount(self, row: int) -> float:
        return self._fragmentation.amount(*self._node(row))

    def _node(self, row: int) -> tuple[str, int, tuple[int, ...]]:
        state = self.state
        level = self._fragmentation.level(state.cpu_free[row])
        return state.models[row], level, tuple(sorted(state.gpus_free[row]))


def _failed(
    placed: Sequence[tuple[int, tuple[int, ...]]], arrivals: Sequence[PodShape]
) -> dict[str, int]:
    """Return how many pods of each kind fit nowhere."""
    pairs = zip(placed, arrivals, strict=True)
    counts = Counter(shape.kind for (row, _), shape in pairs if row == NOWHERE)
    return {kind: counts[kind] for kind in dict.fromkeys([*KINDS, *sorted(counts)])}
