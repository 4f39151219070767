"""Replays: the pods of a workload come one by one, and a policy finds each a place.

`Replay.place` is one decision, so that a caller can time it; `replayed` makes them all. A pod that fits
nowhere at its turn has failed: there is no queue.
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
    """The scores of one shape as cells to write and as an array to search, on the same memory."""

    __slots__ = ("array", "cells", "seen")

    def __init__(self, rows: int) -> None:
        self.cells = array("d", [REJECTED]) * rows
        self.array: Float64 = np.frombuffer(self.cells, np.float64)
        self.seen = 0


class ScoreTables:
    """The tables of all shapes that came so far."""

    def __init__(self, state: TraceCluster, placing: TracePlacer) -> None:
        self._state = state
        self._placing = placing
        self._tables: dict[PodShape, _ScoreTable] = {}

    def scores(self, shape: PodShape) -> Float64:
        """Return the score of each row as it is now, minus infinity where the pod does not fit."""
        table = self._tables.get(shape)
        if table is None:
            table = self._tables[shape] = _ScoreTable(len(self._state.models))
            rows: Iterable[int] = range(len(self._state.models))
        else:
            rows = set(self._state.log[table.seen :])
            for row in rows:
                table.cells[row] = REJECTED
        table.seen = len(self._state.log)
        self._placing.score(shape, self._state.feasible(shape, rows), table.cells)
        return table.array


class TraceAssignment(NamedTuple):
    """Where a pod went: its row, -1 for nowhere, and the indices of its GPUs."""

    row: int
    devices: tuple[int, ...]


FAILED = TraceAssignment(NOWHERE, ())


class TraceReplay:
    """One workload under one policy, from the empty cluster on.

    A measure of fragmentation may be given, made of the same typical pods, to keep what it remembers
    over several replays.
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
        self._placing = policy(
            TraceContext(state=self.state, fragmentation=self._fragmentation, rng=rng)
        )
        self._tables = ScoreTables(self.state, self._placing)
        self.placed: list[TraceAssignment] = []

    def place(self) -> TraceAssignment:
        """Place the next pod that comes."""
        shape = self._shapes[self._arrivals[len(self.placed)]]
        scores = self._tables.scores(shape)
        row = self._placing.chosen(scores)
        found = FAILED
        if scores[row] != REJECTED:
            found = TraceAssignment(row, self._placing.devices(shape, row))
            self.state.take(row, shape, found.devices)
            self._placing.moved(row)
        self.placed.append(found)
        return found

    def run(self) -> TraceRun:
        """Return what the replay has come to."""
        return measure_run(self._workload, self.placed, fragmentation=self._fragmentation)


def replay_trace(
    workload: TraceWorkload,
    policy: TracePolicy,
    *,
    rng: Rng,
    fragmentation: FragmentationMeasure | None = None,
) -> TraceRun:
    """Return what a policy makes of a workload."""
    replay = TraceReplay(workload, policy, rng=rng, fragmentation=fragmentation)
    for _ in range(len(workload.arrivals)):
        replay.place()
    return replay.run()
