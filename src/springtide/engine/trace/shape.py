"""Pod shapes: requests without identity. Pods of one shape get the same results."""

from typing import Final

import msgspec

from springtide.model.trace import GPU_MILLI, TracePod

CPU_KIND: Final = "cpu"
FRACTIONAL_KIND: Final = "fractional"
KINDS: Final = (CPU_KIND, FRACTIONAL_KIND, "1", "2", "4", "8")
"""The pod kinds in published tables. Any other GPU count is also a kind."""


class PodShape(msgspec.Struct, frozen=True, kw_only=True):
    """A request for no GPU, a fraction of one, or whole GPUs; empty `models` allows any."""

    cpu_milli: int
    memory_mib: int
    gpus: int
    gpu_milli: int
    models: tuple[str, ...] = ()

    @property
    def total_milli(self) -> int:
        """Return the GPU milli requested across all GPUs."""
        return self.gpus * self.gpu_milli

    @property
    def is_fractional(self) -> bool:
        return 0 < self.gpu_milli < GPU_MILLI

    @property
    def kind(self) -> str:
        """Return the pod's reporting category."""
        if not self.gpus:
            return CPU_KIND
        return FRACTIONAL_KIND if self.is_fractional else str(self.gpus)


def shape_of(pod: TracePod) -> PodShape:
    return PodShape(
        cpu_milli=pod.cpu_milli,
        memory_mib=pod.memory_mib,
        gpus=pod.gpus,
        gpu_milli=pod.gpu_milli,
        models=pod.models,
    )
