"""The policy interface of trace replay: score feasible nodes, then pick GPUs."""

from collections.abc import Callable, Sequence
from typing import Protocol

import msgspec

from springtide.base.clock import Rng
from springtide.engine.trace.fragmentation import FragmentationMeasure
from springtide.engine.trace.shape import PodShape
from springtide.engine.trace.state import TraceCluster
from springtide.model.columns import Float64


class ScoreBuffer(Protocol):
    """Writable scores by row."""

    def __setitem__(self, row: int, score: float) -> None: ...


class TraceContext(msgspec.Struct, frozen=True, kw_only=True):
    """The state and random source available to a policy."""

    state: TraceCluster
    fragmentation: FragmentationMeasure
    rng: Rng


class TracePlacer(Protocol):
    """A policy instance for one replay."""

    def score(self, shape: PodShape, rows: Sequence[int], scores: ScoreBuffer) -> None:
        """Write the scores of these feasible rows; a row left unwritten is rejected."""
        ...

    def chosen(self, scores: Float64) -> int:
        """Return the chosen row. Rejected rows have a score of -inf."""
        ...

    def devices(self, shape: PodShape, row: int) -> tuple[int, ...]:
        """Return the indices of the GPUs that the pod gets on this row."""
        ...

    def moved(self, row: int) -> None:
        """Handle a placement on this row."""
        ...


TracePolicy = Callable[[TraceContext], TracePlacer]
