"""Events and commands of leader election. All times are from one monotonic clock."""

from typing import TypeAlias

import msgspec

from springtide.model.lease import Lease


class ElectionConfig(msgspec.Struct, frozen=True, kw_only=True):
    """The Lease, the candidate's identity and the timeouts.

    `identity` must be unique per process run, because a candidate treats a lease with its identity
    as its own. A leader steps down after `renewal_s_max` without a renewal. Other candidates wait
    longer: `duration_s` after the last renewal they saw.
    """

    namespace: str
    name: str
    identity: str
    duration_s: int = 15
    renewal_s_max: float = 10.0
    retry_s: float = 2.0

    @property
    def request_timeout_s(self) -> float:
        """Return a request timeout that leaves time for one retry."""
        return self.renewal_s_max / 2


class ElectionTick(msgspec.Struct, frozen=True, tag=True):
    """The timer fired."""

    now_s: float


class LeaseRead(msgspec.Struct, frozen=True, tag=True):
    """The result of `ReadLease`; None if the lease does not exist."""

    lease: Lease | None
    now_s: float


class LeaseWritten(msgspec.Struct, frozen=True, tag=True):
    """The result of `WriteLease`."""

    lease: Lease
    now_s: float


class LeaseRequestFailed(msgspec.Struct, frozen=True, tag=True):
    """A request failed, conflicted, or has an unknown outcome."""

    now_s: float


class LeaseSeen(msgspec.Struct, frozen=True, tag=True):
    """A watch event; None if the lease was deleted."""

    lease: Lease | None
    now_s: float


class ElectionStopped(msgspec.Struct, frozen=True, tag=True):
    """The process is shutting down."""

    now_s: float


ElectionEvent: TypeAlias = (
    ElectionTick | LeaseRead | LeaseWritten | LeaseRequestFailed | LeaseSeen | ElectionStopped
)


class ReadLease(msgspec.Struct, frozen=True, tag=True):
    """Read the lease, with a timeout of `within_s`."""

    within_s: float


class WriteLease(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """Write the lease with a new renewTime, creating it if it has no resource version.

    `takes` marks a new holder, and also sets acquireTime.
    """

    lease: Lease
    takes: bool
    within_s: float


class ScheduleTick(msgspec.Struct, frozen=True, tag=True):
    """Send a tick at `at_s`, optionally with jitter. Replaces any pending timer."""

    at_s: float


class StartedLeading(msgspec.Struct, frozen=True, tag=True):
    """Leadership was acquired. `transitions` increases with each new leader."""

    transitions: int


class StoppedLeading(msgspec.Struct, frozen=True, tag=True):
    """Leadership was lost; leader-only work must stop immediately."""

    why: str


class ElectionFinished(msgspec.Struct, frozen=True, tag=True):
    """The election has shut down and the process may exit."""


ElectionCommand: TypeAlias = (
    ReadLease | WriteLease | ScheduleTick | StartedLeading | StoppedLeading | ElectionFinished
)
