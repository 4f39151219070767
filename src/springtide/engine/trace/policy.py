"""What a policy is to a replay: it scores nodes that take a pod, and picks GPUs on the chosen one."""

from collections.abc import Callable, Sequence
from typing import Protocol

import msgspec

from springtide.base.clock import Rng
from springtide.engine.trace.fragmentation import FragmentationMeasure
from springtide.engine.trace.shape import PodShape
from springtide.engine.trace.state import TraceCluster
from springtide.model.columns import Float64


class ScoreBuffer(Protocol):
    """Scores by rows, to be written one by one."""

    def __setitem__(self, row: int, score: float) -> None: ...


class TraceContext(msgspec.Struct, frozen=True, kw_only=True):
    """What a policy may read and draw from while one cluster fills."""

    state: TraceCluster
    fragmentation: FragmentationMeasure
    rng: Rng


class TracePlacer(Protocol):
    """A policy at work on one cluster."""

    def score(self, shape: PodShape, rows: Sequence[int], scores: ScoreBuffer) -> None:
        """Write what it thinks of these rows, which take the pod; one left out is refused."""
        ...

    def chosen(self, scores: Float64) -> int:
        """Return the row to place on; refused rows have minus infinity, and one has not."""
        ...

    def devices(self, shape: PodShape, row: int) -> tuple[int, ...]:
        """Return the indices of the GPUs that the pod gets on this row."""
        ...

    def moved(self, row: int) -> None:
        """Hear that a pod was placed on this row."""
        ...


TracePolicy = Callable[[TraceContext], TracePlacer]
