"""Allocation and fragmentation as functions of arrival (cumulative GPU demand)."""

from typing import Final

import msgspec
import numpy as np

from springtide.engine.trace import TraceRun
from springtide.engine.trace.metrics import allocation_pct, frag_pct
from springtide.model.columns import Float64

REPORTED: Final = (90, 95, 100, 105, 110, 120, 130)
"""The arrival levels, in % of capacity, at which allocation is reported."""


class ArrivalCurve(msgspec.Struct, frozen=True, kw_only=True):
    """Values at 0, 1, 2, ... % arrival, in % of GPU capacity; NaN without a sample."""

    alloc_pct: Float64
    frag_pct: Float64

    def alloc_at(self, arrival_pct: int) -> float | None:
        """Return the allocation at an arrival level, or None without a sample."""
        if arrival_pct >= len(self.alloc_pct):
            return None
        value = float(self.alloc_pct[arrival_pct])
        return None if np.isnan(value) else value


def arrival_curve(run: TraceRun) -> ArrivalCurve:
    """Return the curves of a run, up to the last arrival."""
    last_milli = int(run.arrived_milli.max(initial=0))
    last_pct = round(100 * last_milli / run.capacity.gpu_milli)
    return ArrivalCurve(
        alloc_pct=allocation_pct(run, last_pct=last_pct), frag_pct=frag_pct(run, last_pct=last_pct)
    )
