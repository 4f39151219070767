"""Nodes and pods of public cluster traces.

A node has GPUs of one model, and a pod requests a GPU count and thousandths of each. There are no
labels, containers or device IDs. `wire.trace` reads them and `engine.trace` replays them.
"""

from typing import Final

import msgspec

GPU_MILLI: Final = 1000
"""A whole GPU."""


class TraceNode(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A node; `model` is empty if it has no GPU."""

    name: str
    cpu_milli: int
    memory_mib: int
    gpus: int
    model: str


class TracePod(msgspec.Struct, frozen=True, kw_only=True):
    """A pod; `gpu_milli` is per GPU, and times are seconds from the start of the trace.

    `models` lists the acceptable GPU models and may contain duplicates; empty means any.
    """

    name: str
    cpu_milli: int
    memory_mib: int
    gpus: int
    gpu_milli: int
    models: tuple[str, ...] = ()
    created_s: int | None = None
    deleted_s: int | None = None
