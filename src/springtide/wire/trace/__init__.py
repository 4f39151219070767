"""Reads CSV files in the format of the public `openb` GPU trace.

`openb` reads nodes and pods, and `golden` the recorded results of a replay. Any error rejects the
whole file and gives the line, column and remedy.
"""

from springtide.wire.trace.golden import (
    TraceArrival,
    TracePlacement,
    read_arrivals,
    read_placements,
    read_ranks,
)
from springtide.wire.trace.openb import read_nodes, read_pods

__all__ = [
    "TraceArrival",
    "TracePlacement",
    "read_arrivals",
    "read_nodes",
    "read_placements",
    "read_pods",
    "read_ranks",
]
