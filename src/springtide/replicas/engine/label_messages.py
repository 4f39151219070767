"""Events and commands of the label state machine."""

from enum import StrEnum
from typing import TypeAlias

import msgspec

from springtide.replicas.model.status import ScalingStatus


class CheckResult(StrEnum):
    """Result of an application check; UNKNOWN after an error or timeout."""

    ABSENT = "Absent"
    YES = "Yes"
    NO = "No"
    UNKNOWN = "Unknown"


class ChecksPolled(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """A clock tick with the results of the application's checks."""

    now_ms: int
    cause: str
    ready: CheckResult = CheckResult.ABSENT
    stateful: CheckResult = CheckResult.ABSENT


class StatusKnown(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    status: ScalingStatus
    cause: str


class StatusLost(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The store is unavailable, or the status was deleted."""

    cause: str


class IndexKnown(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The member index, starting at 1; None if the member has none."""

    index: int | None
    cause: str


class StopRequested(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """Offsets default to the round schedule for a preStop, otherwise to 0."""

    now_ms: int
    cause: str
    is_prestop: bool = False
    target_offset_ms: int | None = None
    ready_offset_ms: int | None = None


class WithdrawalBegan(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The pod is being deleted. Target ends now, and Ready no earlier than `ready_ms`."""

    ready_ms: int
    cause: str


class ShutdownPlanned(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """An operator scheduled this member's drain."""

    at_ms: int
    cause: str


class AvailabilityChanged(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The application became unreachable, or is back."""

    is_available: bool
    cause: str


class PublishLabels(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """Write both labels to the store, before the application is notified."""

    is_target: bool
    is_ready: bool


class NotifyTarget(msgspec.Struct, frozen=True, gc=False):
    is_target: bool


class NotifyReady(msgspec.Struct, frozen=True, gc=False):
    is_ready: bool


class Protect(msgspec.Struct, frozen=True, gc=False):
    """Write the protection record for this index."""

    index: int


class Drained(msgspec.Struct, frozen=True, gc=False):
    """Delete the protection record for this index."""

    index: int


class WarnUnprotected(msgspec.Struct, frozen=True, gc=False):
    """Warn once that no stateful check is registered."""


Event: TypeAlias = (
    ChecksPolled
    | StatusKnown
    | StatusLost
    | IndexKnown
    | StopRequested
    | WithdrawalBegan
    | ShutdownPlanned
    | AvailabilityChanged
)
Command: TypeAlias = (
    PublishLabels | NotifyTarget | NotifyReady | Protect | Drained | WarnUnprotected
)
