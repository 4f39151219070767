"""What a stateful service embeds to know how many replicas are wanted, and which of them serve.

`ReplicaController` runs inside the service's event loop, `ThreadedController` beside a program that has none.
Members meet in a store of `springtide.edge.store`; one of them decides, and all follow. Labels move nothing:
the application is told and moves its state, with what `ownership` and `migration` give it.

    async with start_member("replicas.yaml", stateful=rooms.any_left) as member:
        await member.run_until_stopped()
"""

from springtide.base.errors import SpringtideError
from springtide.model.replicas.member import Member
from springtide.replicas.asking import CALLBACK_S_MAX, Callback, Failed
from springtide.replicas.context import Identity, Times
from springtide.replicas.controller import ReplicaController, SelectMode
from springtide.replicas.discovery import Discovery, WatchMode
from springtide.replicas.embedded import EmbeddedMember, start_member
from springtide.replicas.forwarding import (
    HOPS_HEADER,
    Forward,
    Forwarding,
    Serve,
    Unavailable,
    hops_of,
)
from springtide.replicas.migration import Draining, InFlight, Outdated, Versions
from springtide.replicas.observing import Observed, Observers
from springtide.replicas.occurrences import (
    Complaint,
    InputUnknown,
    Kind,
    LeaderChanged,
    MemberLost,
    MembersChanged,
    Occurrence,
    ReadyChanged,
    RoundChanged,
    TargetChanged,
)
from springtide.replicas.orders import NotLeading, Orders
from springtide.replicas.ownership import owner_of
from springtide.replicas.providing import ReplicaProvider
from springtide.replicas.pulling import Metrics, NoMetrics, PolicyPull
from springtide.replicas.reaching import Reaching
from springtide.replicas.snapshot import PolicyShown, Snapshot, Tally
from springtide.replicas.stopping import drain, until_told
from springtide.replicas.threaded import ThreadedController
from springtide.replicas.writing import REPLACED, Write

__all__ = [
    "CALLBACK_S_MAX",
    "HOPS_HEADER",
    "REPLACED",
    "Callback",
    "Complaint",
    "Discovery",
    "Draining",
    "EmbeddedMember",
    "Failed",
    "Forward",
    "Forwarding",
    "Identity",
    "InFlight",
    "InputUnknown",
    "Kind",
    "LeaderChanged",
    "Member",
    "MemberLost",
    "MembersChanged",
    "Metrics",
    "NoMetrics",
    "NotLeading",
    "Observed",
    "Observers",
    "Occurrence",
    "Orders",
    "Outdated",
    "PolicyPull",
    "PolicyShown",
    "Reaching",
    "ReadyChanged",
    "ReplicaController",
    "ReplicaProvider",
    "RoundChanged",
    "SelectMode",
    "Serve",
    "Snapshot",
    "SpringtideError",
    "Tally",
    "TargetChanged",
    "ThreadedController",
    "Times",
    "Unavailable",
    "Versions",
    "WatchMode",
    "Write",
    "drain",
    "hops_of",
    "owner_of",
    "start_member",
    "until_told",
]
