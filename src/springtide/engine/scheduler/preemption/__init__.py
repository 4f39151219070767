"""kube-scheduler's DefaultPreemption plugin, as a dry run."""

from springtide.engine.scheduler.preemption.default_preemption import (
    EvictablePods,
    PreemptionResult,
    preempt,
)
from springtide.engine.scheduler.preemption.pods_by_node import PodsByNode
from springtide.engine.scheduler.preemption.victims import NodeVictims

__all__ = ["EvictablePods", "NodeVictims", "PodsByNode", "PreemptionResult", "preempt"]
