"""The Kubernetes events of a leader that sets the count. `doctor` reads them."""

from enum import StrEnum
from typing import Final

import msgspec

BLOCK_S: Final = 60
"""A block is reported once it has lasted this long, and again at this interval while it lasts."""
RESET_REMEDY: Final = (
    "If Helm, Argo CD, Flux or kubectl applies a manifest with spec.replicas, run springtide "
    "replicas inject on it again, and follow its steps."
)


class ScalingReason(StrEnum):
    DECIDED = "DesiredCountChanged"
    SCALED_UP = "ScaledUp"
    SCALED_DOWN = "ScaledDown"
    UNBLOCKED = "ScalingResumed"
    COUNT_RESET = "CountReset"


class BlockReason(StrEnum):
    OTHER_AUTOSCALER = "OtherAutoscaler"
    FAILED = "FailedScale"
    LOAD_UNKNOWN = "LoadUnknown"
    SERVICE_UNCHANGED = "ServiceUnchanged"
    HELD = "ScaleDownBlocked"
    WAITING = "ScaleDownWaiting"
    DRAINING = "Draining"
    AT_MAXIMUM = "AtMaximum"

    @property
    def is_fault(self) -> bool:
        """Whether someone must act. A healthy workload meets the other blocks too."""
        return self not in {BlockReason.WAITING, BlockReason.DRAINING, BlockReason.AT_MAXIMUM}


class ScalingBlock(msgspec.Struct, frozen=True):
    """Why the count differs from what the load needs, or would. A fault's message has its remedy."""

    reason: BlockReason
    message: str


class ScalingEvent(msgspec.Struct, frozen=True):
    reason: ScalingReason | BlockReason
    message: str

    @property
    def is_warning(self) -> bool:
        if isinstance(self.reason, BlockReason):
            return self.reason.is_fault
        return self.reason is ScalingReason.COUNT_RESET
