"""Decides whether a manual scale-down is safe.

The HPA respects the floor through a metric, but users, scripts and a lowered `maxReplicas` do not.
If the floor is unknown, the scale-down is rejected.
"""

from springtide.replicas.engine.guard.scale_down import (
    GuardReason,
    ReplicaChange,
    ScaleDownRejection,
    UnknownFloor,
    check_scale_down,
)

__all__ = ["GuardReason", "ReplicaChange", "ScaleDownRejection", "UnknownFloor", "check_scale_down"]
