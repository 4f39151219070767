"""Replays GPU cluster traces, in which each pod is placed once and never leaves.

`workload` fixes the arrival order and node ranks, `replay` places the pods with a `policy`, and
`measurement` turns any placements into a `TraceRun` with allocation, fragmentation and failures.
"""

from springtide.engine.trace.errors import UnusableTraceError
from springtide.engine.trace.fragmentation import FragmentationMeasure
from springtide.engine.trace.measurement import measure_run
from springtide.engine.trace.policy import TraceContext, TracePlacer, TracePolicy
from springtide.engine.trace.replay import TraceAssignment, TraceReplay, replay_trace
from springtide.engine.trace.rng import RandomStream, SplitMix64
from springtide.engine.trace.run import NOWHERE, TraceCapacity, TraceRun
from springtide.engine.trace.shape import shape_of
from springtide.engine.trace.state import TraceCluster
from springtide.engine.trace.workload import TraceWorkload, recorded_workload, seeded_workload

__all__ = [
    "NOWHERE",
    "FragmentationMeasure",
    "RandomStream",
    "SplitMix64",
    "TraceAssignment",
    "TraceCapacity",
    "TraceCluster",
    "TraceContext",
    "TracePlacer",
    "TracePolicy",
    "TraceReplay",
    "TraceRun",
    "TraceWorkload",
    "UnusableTraceError",
    "measure_run",
    "recorded_workload",
    "replay_trace",
    "seeded_workload",
    "shape_of",
]
