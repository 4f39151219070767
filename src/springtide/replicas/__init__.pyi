# The exports of the package, for type checkers and for lazy_loader, which needs relative imports.

import springtide.base.errors

from .member.callbacks import CALLBACK_S_MAX as CALLBACK_S_MAX
from .member.callbacks import Callback as Callback
from .member.callbacks import Failed as Failed
from .member.context import Identity as Identity
from .member.context import MemberClocks as MemberClocks
from .member.controller import ReplicaController as ReplicaController
from .member.controller import SelectMode as SelectMode
from .member.discovery import Discovery as Discovery
from .member.discovery import WatchMode as WatchMode
from .member.embedded import EmbeddedMember as EmbeddedMember
from .member.embedded import start_member as start_member
from .member.events import Complaint as Complaint
from .member.events import InputUnknown as InputUnknown
from .member.events import Kind as Kind
from .member.events import LeaderChanged as LeaderChanged
from .member.events import MemberEvent as MemberEvent
from .member.events import MemberLost as MemberLost
from .member.events import MembersChanged as MembersChanged
from .member.events import ReadyChanged as ReadyChanged
from .member.events import RoundChanged as RoundChanged
from .member.events import TargetChanged as TargetChanged
from .member.forwarding import HOPS_HEADER as HOPS_HEADER
from .member.forwarding import Forward as Forward
from .member.forwarding import Forwarding as Forwarding
from .member.forwarding import Serve as Serve
from .member.forwarding import Unavailable as Unavailable
from .member.forwarding import hops_of as hops_of
from .member.metric_poller import PolicyPull as PolicyPull
from .member.migration import Draining as Draining
from .member.migration import InFlight as InFlight
from .member.migration import OutdatedVersionError as OutdatedVersionError
from .member.migration import Versions as Versions
from .member.observers import Observed as Observed
from .member.observers import Observers as Observers
from .member.overrides import ManualOverrides as ManualOverrides
from .member.overrides import NotLeaderError as NotLeaderError
from .member.ownership import owner_of as owner_of
from .member.peer_check import PeerCheck as PeerCheck
from .member.prometheus_loads import Metrics as Metrics
from .member.prometheus_loads import NoMetrics as NoMetrics
from .member.provider_registry import ReplicaProvider as ReplicaProvider
from .member.shutdown import drain as drain
from .member.shutdown import run_until_stopped as run_until_stopped
from .member.snapshot import MemberCounters as MemberCounters
from .member.snapshot import PolicySnapshot as PolicySnapshot
from .member.snapshot import Snapshot as Snapshot
from .member.threaded import ThreadedController as ThreadedController
from .member.write_queue import REPLACED as REPLACED
from .member.write_queue import Write as Write
from .model.member import Member as Member
from .store import StoreFault as StoreFault

SpringtideError = springtide.base.errors.SpringtideError
