"""The settings of scaling rounds."""

import msgspec

from springtide.replicas.model.behavior import SAFE, ScalingBehavior
from springtide.replicas.model.limits import ReplicaLimits, RoundSchedule


class RoundConfig(msgspec.Struct, frozen=True, kw_only=True):
    """Round settings; `cancel_after_ms` 0 disables cancellation.

    Gaps between evaluations of up to `idle_ms_max` never reset the windows.
    """

    schedule: RoundSchedule = RoundSchedule()
    limits: ReplicaLimits = ReplicaLimits()
    knobs: ScalingBehavior = SAFE
    cancel_after_ms: int = 0
    idle_ms_max: int = 0
