"""Replays of recorded clusters: pods come one by one, are placed once and stay.

`workload` says who comes in which order and how nodes rank, drawn from a seed or as recorded; `state`
is the cluster while it fills, `tables` keep what a policy thinks of each node for each class of pods,
`replay` places one pod after the other. `measuring` turns placements, whoever made them, into a `Run`:
what is allocated, what is a fragment for the typical pods (`typical`, `fragmentation`), and what failed.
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
