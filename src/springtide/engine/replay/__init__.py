"""Replay: pods placed one after the other as they once came, and what comes of it.

`turns` says in which order pods come and go, `placing` places them in that order on the class tables,
`fates` compares where they went under two policies, `usage` and `fragmentation` measure what the
devices hold in the end and what of the rest is of no use.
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
