"""Replays pod arrivals to compare placement policies.

`timeline` orders arrivals and departures, `placement` places the pods, and `outcomes` compares two
runs. `usage` and `fragmentation` measure the final state.
"""

from springtide.engine.replay.fragmentation import (
    FamilyFragmentation,
    WeightedShape,
    measure_fragmentation,
    typical_shapes,
)
from springtide.engine.replay.outcomes import (
    OutcomeChange,
    PodOutcome,
    compare_outcomes,
    pod_outcome,
)
from springtide.engine.replay.placement import replay_pods
from springtide.engine.replay.timeline import TimelineEvent, arrivals_only, build_timeline
from springtide.engine.replay.usage import FamilyUtilization, measure_usage, rows_in_use

__all__ = [
    "FamilyFragmentation",
    "FamilyUtilization",
    "OutcomeChange",
    "PodOutcome",
    "TimelineEvent",
    "WeightedShape",
    "arrivals_only",
    "build_timeline",
    "compare_outcomes",
    "measure_fragmentation",
    "measure_usage",
    "pod_outcome",
    "replay_pods",
    "rows_in_use",
    "typical_shapes",
]
