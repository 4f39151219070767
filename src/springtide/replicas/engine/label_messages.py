"""What the labels of one member are told, and what they want done."""

from enum import StrEnum
from typing import TypeAlias

import msgspec

from springtide.replicas.model.status import ScalingStatus


class CheckResult(StrEnum):
    """What a callback of the application says; one that fails or is late says that nobody knows."""

    ABSENT = "Absent"
    YES = "Yes"
    NO = "No"
    UNKNOWN = "Unknown"


class ChecksPolled(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """It is now so late, and the callbacks say this."""

    now_ms: int
    cause: str
    ready: CheckResult = CheckResult.ABSENT
    stateful: CheckResult = CheckResult.ABSENT


class StatusKnown(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """This is the status to follow."""

    status: ScalingStatus
    cause: str


class StatusLost(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The store is away, or the status was deleted."""

    cause: str


class IndexKnown(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The member's number, counted from one; None if it has no place among the members."""

    index: int | None
    cause: str


class StopRequested(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The member is to stop; without offsets the schedule of rounds says when, before a stop."""

    now_ms: int
    cause: str
    is_ahead: bool = False
    target_offset_ms: int | None = None
    ready_offset_ms: int | None = None


class ShutdownPlanned(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """An operator wants this member to leave at this time."""

    at_ms: int
    cause: str


class AvailabilityChanged(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """The application became unreachable, or is back."""

    is_available: bool
    cause: str


class PublishLabels(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """Write both labels, before anybody is told."""

    is_target: bool
    is_ready: bool


class NotifyTarget(msgspec.Struct, frozen=True, gc=False):
    """Tell the application whether new state belongs here."""

    is_target: bool


class NotifyReady(msgspec.Struct, frozen=True, gc=False):
    """Tell the application whether this member may serve."""

    is_ready: bool


class Protect(msgspec.Struct, frozen=True, gc=False):
    """Write down, durably, that this number may hold state."""

    index: int


class Drained(msgspec.Struct, frozen=True, gc=False):
    """This number holds no state any more: its durable record may go."""

    index: int


class WarnUnprotected(msgspec.Struct, frozen=True, gc=False):
    """Tell an operator, once, that nothing says whether this member holds state."""


Event: TypeAlias = (
    ChecksPolled
    | StatusKnown
    | StatusLost
    | IndexKnown
    | StopRequested
    | ShutdownPlanned
    | AvailabilityChanged
)
Command: TypeAlias = (
    PublishLabels | NotifyTarget | NotifyReady | Protect | Drained | WarnUnprotected
)
