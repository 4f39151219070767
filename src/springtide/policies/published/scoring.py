"""Node and GPU selection shared by the published policies."""

from collections.abc import Sequence
from typing import Final

from springtide.engine.trace.policy import TraceContext
from springtide.engine.trace.shape import PodShape
from springtide.engine.trace.state import TraceCluster
from springtide.model.columns import Float64
from springtide.model.trace import GPU_MILLI

CPU_MILLI_MAX: Final = 128_000
GPUS_MILLI_MAX: Final = 8_000
"""The largest node of the public trace; published scores always normalize by it."""


class HighestScore:
    """Picks the node with the highest score; ties go to the lowest rank."""

    def __init__(self, context: TraceContext) -> None:
        self.state = context.state

    def chosen(self, scores: Float64) -> int:
        return int(scores.argmax())

    def devices(self, shape: PodShape, row: int) -> tuple[int, ...]:
        return best_fit(shape, self.state.gpus_free[row])

    def moved(self, row: int) -> None:
        """Do nothing; scores are computed from the current state."""


def best_fit(shape: PodShape, free: Sequence[int]) -> tuple[int, ...]:
    """Select GPUs by best fit; ties go to the lowest index."""
    if not shape.gpus:
        return ()
    if shape.is_fractional:
        least = min(milli for milli in free if milli >= shape.gpu_milli)
        return (free.index(least),)
    return idle_gpus(shape, free)


def idle_gpus(shape: PodShape, free: Sequence[int]) -> tuple[int, ...]:
    """Return the requested number of idle GPUs, lowest index first."""
    idle = [index for index, milli in enumerate(free) if milli == GPU_MILLI]
    return tuple(idle[: shape.gpus])


def fullest_fitting_gpus(shape: PodShape, state: TraceCluster, row: int) -> list[int]:
    """Return the free amounts of the GPUs that a pod would use, fullest first."""
    free = sorted(milli for milli in state.gpus_free[row] if milli >= shape.gpu_milli)
    return free[: shape.gpus]
