"""The names that `springtide.replicas` exports."""

from springtide.base.errors import SpringtideError
from springtide.replicas.member.callbacks import CALLBACK_S_MAX, Callback, Failed
from springtide.replicas.member.context import Identity, MemberClocks
from springtide.replicas.member.controller import ReplicaController, SelectMode
from springtide.replicas.member.discovery import Discovery, WatchMode
from springtide.replicas.member.embedded import EmbeddedMember, start_member
from springtide.replicas.member.events import (
    Complaint,
    InputUnknown,
    Kind,
    LeaderChanged,
    MemberEvent,
    MemberLost,
    MembersChanged,
    ReadyChanged,
    RoundChanged,
    TargetChanged,
)
from springtide.replicas.member.forwarding import (
    HOPS_HEADER,
    Forward,
    Forwarding,
    Serve,
    Unavailable,
    hops_of,
)
from springtide.replicas.member.metric_poller import PolicyPull
from springtide.replicas.member.migration import Draining, InFlight, OutdatedVersionError, Versions
from springtide.replicas.member.observers import Observed, Observers
from springtide.replicas.member.overrides import ManualOverrides, NotLeaderError
from springtide.replicas.member.ownership import owner_of
from springtide.replicas.member.peer_check import PeerCheck
from springtide.replicas.member.prometheus_loads import Metrics, NoMetrics
from springtide.replicas.member.provider_registry import ReplicaProvider
from springtide.replicas.member.shutdown import drain, run_until_stopped
from springtide.replicas.member.snapshot import MemberCounters, PolicySnapshot, Snapshot
from springtide.replicas.member.threaded import ThreadedController
from springtide.replicas.member.write_queue import REPLACED, Write
from springtide.replicas.model.member import Member
from springtide.replicas.store import StoreFault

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
    "ManualOverrides",
    "Member",
    "MemberClocks",
    "MemberCounters",
    "MemberEvent",
    "MemberLost",
    "MembersChanged",
    "Metrics",
    "NoMetrics",
    "NotLeaderError",
    "Observed",
    "Observers",
    "OutdatedVersionError",
    "PeerCheck",
    "PolicyPull",
    "PolicySnapshot",
    "ReadyChanged",
    "ReplicaController",
    "ReplicaProvider",
    "RoundChanged",
    "SelectMode",
    "Serve",
    "Snapshot",
    "SpringtideError",
    "StoreFault",
    "TargetChanged",
    "ThreadedController",
    "Unavailable",
    "Versions",
    "WatchMode",
    "Write",
    "drain",
    "hops_of",
    "owner_of",
    "run_until_stopped",
    "start_member",
]
# Deprecated names, resolved by `_compat`, which `import *` must still provide.
__all__ += ["NotLeading", "Occurrence", "Orders", "PolicyShown", "Tally", "Times", "until_told"]  # noqa: F822
