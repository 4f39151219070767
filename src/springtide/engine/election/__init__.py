"""Who leads: by a lease of our own, or by that of the kube-scheduler that we stand beside.

Both are pure: `standing.step` and `following.step` fold events with the time of our own clock into a
state. Other clocks are never looked at: a lease is as old as the time since we saw it change.
"""

from springtide.engine.election.candidate import CandidateState
from springtide.engine.election.colocated import ColocatedState
from springtide.engine.election.messages import (
    ElectionCommand,
    ElectionConfig,
    ElectionEvent,
    ElectionFinished,
    ElectionStopped,
    ElectionTick,
    LeaseRead,
    LeaseRequestFailed,
    LeaseSeen,
    LeaseWritten,
    ReadLease,
    ScheduleTick,
    StartedLeading,
    StoppedLeading,
    WriteLease,
)

__all__ = [
    "CandidateState",
    "ColocatedState",
    "ElectionCommand",
    "ElectionConfig",
    "ElectionEvent",
    "ElectionFinished",
    "ElectionStopped",
    "ElectionTick",
    "LeaseRead",
    "LeaseRequestFailed",
    "LeaseSeen",
    "LeaseWritten",
    "ReadLease",
    "ScheduleTick",
    "StartedLeading",
    "StoppedLeading",
    "WriteLease",
]
