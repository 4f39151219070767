"""The result of a trace replay."""

from collections.abc import Mapping

import msgspec
import numpy as np

from springtide.model.columns import Float64, Int32, Int64
from springtide.model.trace import GPU_MILLI, TraceNode

NOWHERE = -1
"""The row of a pod that fits no node."""


class TraceCapacity(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The total capacity of all nodes."""

    cpu_milli: int
    memory_mib: int
    gpu_milli: int
    gpus: int


class TraceRun(msgspec.Struct, frozen=True, kw_only=True):
    """One replay. Arrays have one entry per arrival, in order.

    `nodes` has workload rows or -1, and `devices` the GPU indices. `arrived_milli`, `used_milli`
    and `frag_milli` are measured after each arrival. `labels` has the final idle GPU milli by
    fragmentation category. `failed_by_class` counts failures by kind: `cpu`, `fractional`, or the
    number of whole GPUs.
    """

    nodes: Int32
    devices: tuple[tuple[int, ...], ...]
    arrived_milli: Int64
    used_milli: Int64
    frag_milli: Float64
    labels: Mapping[str, float]
    cpu_used_milli: int
    memory_used_mib: int
    nodes_used: int
    gpus_touched: int
    capacity: TraceCapacity
    failed_by_class: Mapping[str, int]

    @property
    def arrived(self) -> int:
        return len(self.nodes)

    @property
    def failed(self) -> int:
        """Return the number of pods that fit no node."""
        return int(np.count_nonzero(self.nodes == NOWHERE))


def capacity_of(nodes: tuple[TraceNode, ...]) -> TraceCapacity:
    gpus = sum(node.gpus for node in nodes)
    return TraceCapacity(
        cpu_milli=sum(node.cpu_milli for node in nodes),
        memory_mib=sum(node.memory_mib for node in nodes),
        gpu_milli=gpus * GPU_MILLI,
        gpus=gpus,
    )
