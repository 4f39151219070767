"""Per-arrival details of a run, for CSV export and parity checks."""

import msgspec

from springtide.engine.trace import NOWHERE, TraceRun, TraceWorkload
from springtide.model.columns import Float64, Int64

FAILED = "-"


class ArrivalSteps(msgspec.Struct, frozen=True, kw_only=True):
    """Cumulative demand, usage and fragmentation after each arrival, in milli-GPUs."""

    arrived_milli: Int64
    used_milli: Int64
    frag_milli: Float64


def arrival_steps(run: TraceRun) -> ArrivalSteps:
    return ArrivalSteps(
        arrived_milli=run.arrived_milli, used_milli=run.used_milli, frag_milli=run.frag_milli
    )


def placement_cells(workload: TraceWorkload, run: TraceRun) -> tuple[str, ...]:
    """Return each pod's node and GPU indices, or `-` if it was not placed."""
    return tuple(
        FAILED if row == NOWHERE else format_placement(workload.nodes[row].name, devices)
        for row, devices in zip(run.nodes.tolist(), run.devices, strict=True)
    )


def format_placement(node: str, devices: tuple[int, ...]) -> str:
    return f"{node}:{'-'.join(map(str, devices))}" if devices else node
