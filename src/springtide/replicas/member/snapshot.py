"""Immutable, thread-safe views of a member, rebuilt after every change."""

import msgspec

from springtide.replicas.engine.phases import RoundPhase
from springtide.replicas.model.behavior import ControllerMode
from springtide.replicas.model.member import Member
from springtide.replicas.model.status import ScalingStatus


class PolicySnapshot(msgspec.Struct, frozen=True, kw_only=True):
    """A policy's last result.

    `up_unknown` and `down_unknown` are reason codes, empty for a valid value; `words` is the
    message. `pulled_ms` is the Unix time of the result, or None before the first.
    """

    name: str
    query: str = ""
    value: float | None = None
    pulled_ms: int | None = None
    up_unknown: str = ""
    down_unknown: str = ""
    words: str = ""
    is_checked: bool = True
    up_per_replica: float = 0
    down_per_replica: float = 0
    unknown_counts: dict[str, int] = {}
    never_scales_down: bool = False


class MemberCounters(msgspec.Struct, frozen=True, kw_only=True):
    """Counts since the member started."""

    label_transitions: dict[tuple[str, str], int] = {}
    """By label and new value."""
    backend_errors: dict[str, int] = {}
    """By operation."""
    exits: dict[str, int] = {}
    """By kind, drained or forced."""
    wrong_victims: int = 0


class ReportedProblem(msgspec.Struct, frozen=True):
    at_ms: int
    words: str


class Snapshot(msgspec.Struct, frozen=True, kw_only=True):
    """A member's state. Times are Unix milliseconds; `ordered` is the manual override."""

    name: str
    boot: str = ""
    at_ms: int = 0
    mode: ControllerMode = ControllerMode.ACTIVE
    is_enabled: bool = False
    index: int | None = None
    has_ordinal: bool = False
    is_target: bool = False
    is_ready: bool = False
    is_leader: bool = False
    is_stopping: bool = False
    has_ready_check: bool = False
    has_stateful_check: bool = False
    status: ScalingStatus | None = None
    status_confirmed_ms: int | None = None
    store_fault: str = ""
    """Why the store is unavailable, or empty."""
    phase: RoundPhase | None = None
    expected: int | None = None
    """The exported desired count, or None if this member exports none."""
    stateful_index: int | None = 0
    """The exported floor, or None if this member exports none."""
    mask: int = 0
    overdue_ms: int = 0
    clock_offset_ms: int | None = None
    leader: str = ""
    suggestion_up: int | None = None
    suggestion_down: int | None = None
    why: str = ""
    next_evaluation_ms: int | None = None
    ordered: int | None = None
    floor: int = 0
    complaints: tuple[ReportedProblem, ...] = ()
    policies: tuple[PolicySnapshot, ...] = ()
    members: tuple[Member, ...] = ()
    tally: MemberCounters = MemberCounters()
    is_starting: bool = False
    """Whether it is meant to serve and has not been Ready yet."""
    is_frozen: bool = False
    """Whether it leads, and a wrong deletion has stopped scale-down."""
    workload_floor: int | None = None
    """The floor over all pods, or None without a current view of the store."""
    is_held: bool = False
    """Whether it leads, and keeps more pods than the load needs for a reason that `why` gives."""

    def status_age_s(self, now_ms: int) -> float | None:
        """Return the time since the store last confirmed the status."""
        if self.status_confirmed_ms is None:
            return None
        return max(0, now_ms - self.status_confirmed_ms) / 1000
