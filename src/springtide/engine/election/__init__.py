"""Leader election as pure state machines.

`candidate` competes for its own Lease; `colocated` follows the Lease of a kube-scheduler on the
same host. Both use only the local clock: a lease's age is the time since it was last seen to
change.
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
