"""What of a run is kept for files: what every arrival changed, and where every pod went."""

import msgspec

from springtide.engine.trace import NOWHERE, TraceRun, TraceWorkload
from springtide.model.columns import Float64, Int64

FAILED = "-"


class ArrivalSteps(msgspec.Struct, frozen=True, kw_only=True):
    """What had arrived, what was used and what was fragment after every arrival, in GPU milli."""

    arrived_milli: Int64
    used_milli: Int64
    frag_milli: Float64


def arrival_steps(run: TraceRun) -> ArrivalSteps:
    """Return the steps of a run."""
    return ArrivalSteps(
        arrived_milli=run.arrived_milli, used_milli=run.used_milli, frag_milli=run.frag_milli
    )


def placement_cells(workload: TraceWorkload, run: TraceRun) -> tuple[str, ...]:
    """Return where each pod went: the node with the GPUs behind it, `-` for nowhere."""
    return tuple(
        FAILED if row == NOWHERE else format_placement(workload.nodes[row].name, devices)
        for row, devices in zip(run.nodes.tolist(), run.devices, strict=True)
    )


def format_placement(node: str, devices: tuple[int, ...]) -> str:
    """Return how a placement is written."""
    return f"{node}:{'-'.join(map(str, devices))}" if devices else node
