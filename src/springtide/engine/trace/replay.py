"""Replays a workload under one policy.

`TraceReplay.place` makes one decision, so that callers can time it. There is no queue: a pod that
does not fit on arrival fails.
"""

from array import array
from collections.abc import Iterable
from math import inf
from typing import NamedTuple

import numpy as np

from springtide.base.clock import Rng
from springtide.engine.trace.fragmentation import FragmentationMeasure
from springtide.engine.trace.measurement import measure_run
from springtide.engine.trace.policy import TraceContext, TracePlacer, TracePolicy
from springtide.engine.trace.run import NOWHERE, TraceRun
from springtide.engine.trace.shape import PodShape, shape_of
from springtide.engine.trace.state import TraceCluster
from springtide.engine.trace.workload import TraceWorkload
from springtide.model.columns import Float64

REJECTED = -inf


class _ScoreTable:
    """One shape's scores: `cells` for fast writes and `array` for searches share memory."""

    __slots__ = ("array", "cells", "log_position")

    def __init__(self, rows: int) -> None:
        self.cells = array("d", [REJECTED]) * rows
        self.array: Float64 = np.frombuffer(self.cells, np.float64)
        self.log_position = 0


class ScoreTables:
    """One score table per shape; only changed rows are rescored."""

    def __init__(self, state: TraceCluster, placer: TracePlacer) -> None:
        self._state = state
        self._placer = placer
        self._tables: dict[PodShape, _ScoreTable] = {}

    def scores(self, shape: PodShape) -> Float64:
        """Return each row's current score, or -inf where the pod does not fit."""
        table = self._tables.get(shape)
        if table is None:
            table = self._tables[shape] = _ScoreTable(len(self._state.models))
            rows: Iterable[int] = range(len(self._state.models))
        else:
            rows = set(self._state.log[table.log_position :])
            for row in rows:
                table.cells[row] = REJECTED
        table.log_position = len(self._state.log)
        self._placer.score(shape, self._state.feasible(shape, rows), table.cells)
        return table.array


class TraceAssignment(NamedTuple):
    """A pod's row (-1 if it failed) and GPU indices."""

    row: int
    devices: tuple[int, ...]


FAILED = TraceAssignment(NOWHERE, ())


class TraceReplay:
    """One workload under one policy, starting from an empty cluster.

    Pass a `fragmentation` measure for the same typical pods to share its cache between replays.
    """

    def __init__(
        self,
        workload: TraceWorkload,
        policy: TracePolicy,
        *,
        rng: Rng,
        fragmentation: FragmentationMeasure | None = None,
    ) -> None:
        self._workload = workload
        self._fragmentation = fragmentation or FragmentationMeasure(workload.typical)
        self._shapes = [shape_of(pod) for pod in workload.pods]
        self._arrivals = workload.arrivals.tolist()
        self.state = TraceCluster(workload.nodes)
        self._placer = policy(
            TraceContext(state=self.state, fragmentation=self._fragmentation, rng=rng)
        )
        self._tables = ScoreTables(self.state, self._placer)
        self.placed: list[TraceAssignment] = []

    def place(self) -> TraceAssignment:
        """Place the next pod."""
        shape = self._shapes[self._arrivals[len(self.placed)]]
        scores = self._tables.scores(shape)
        row = self._placer.chosen(scores)
        assignment = FAILED
        if scores[row] != REJECTED:
            assignment = TraceAssignment(row, self._placer.devices(shape, row))
            self.state.take(row, shape, assignment.devices)
            self._placer.moved(row)
        self.placed.append(assignment)
        return assignment

    def run(self) -> TraceRun:
        """Measure the placements so far."""
        return measure_run(self._workload, self.placed, fragmentation=self._fragmentation)


def replay_trace(
    workload: TraceWorkload,
    policy: TracePolicy,
    *,
    rng: Rng,
    fragmentation: FragmentationMeasure | None = None,
) -> TraceRun:
    """Replay a whole workload and measure it."""
    replay = TraceReplay(workload, policy, rng=rng, fragmentation=fragmentation)
    for _ in range(len(workload.arrivals)):
        replay.place()
    return replay.run()
