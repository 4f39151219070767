"""The pods that a workload's controller counts, with or without a member."""

from enum import IntEnum

import msgspec


class PodStage(IntEnum):
    """A ReplicaSet deletes its pods in this order, before it looks at their costs."""

    UNSCHEDULED = 0
    PENDING = 1
    RUNNING = 2
    READY = 3


class WorkloadPod(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """`revision` tells the ReplicaSets of a Deployment apart."""

    name: str
    stage: PodStage
    revision: str = ""
    deletion_cost: int = 0
