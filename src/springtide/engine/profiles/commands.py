"""Commands and reasons of the profile controller. Commands are idempotent."""

from enum import StrEnum
from typing import Final

import msgspec

from springtide.base.taints import NO_SCHEDULE, Taint
from springtide.model.device_profile import MISMATCH_TAINT, ProfileStatus

VALUE_CHARS_MAX: Final = 63


class ProfileReason(StrEnum):
    """Reasons of profile conditions and node events."""

    ACCEPTED = "Accepted"
    INVALID = "Invalid"
    UNKNOWN_VENDOR = "UnknownVendor"
    CONTRADICTED = "Contradicted"
    NOT_USED = "NotUsed"
    NO_NODES = "NoNodes"
    AWAITING_REGISTRATION = "AwaitingRegistration"
    VERIFIED = "DeviceProfileVerified"
    EXCEEDED = "DeviceProfileExceeded"
    ADOPTED = "DeviceProfileAdopted"
    MISMATCH = "DeviceProfileMismatch"
    MALFORMED = "DeviceRegistrationMalformed"
    TIMED_OUT = "DeviceRegistrationTimeout"
    HETEROGENEOUS = "DevicesHeterogeneous"
    AS_PROMISED = "AsPromised"


class Quarantine(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """Add a taint to the node with this UID."""

    node: str
    uid: str
    taint: Taint


class Release(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """Remove exactly this taint from the node with this UID."""

    node: str
    uid: str
    taint: Taint


class TellNode(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """Record an event on a node."""

    node: str
    uid: str
    profile: str
    reason: ProfileReason
    message: str
    is_warning: bool


class WriteStatus(msgspec.Struct, frozen=True, kw_only=True, tag=True):
    """Write a profile's status, with a resourceVersion precondition."""

    profile: str
    uid: str
    version: str
    status: ProfileStatus


ProfileCommand = Quarantine | Release | TellNode | WriteStatus
ProfileCommands = tuple[ProfileCommand, ...]


def quarantine_taint(profile: str) -> Taint:
    """Return the taint for a node that does not match this profile.

    The value names the profile, and distinguishes the taint from one added manually.
    """
    value = profile[:VALUE_CHARS_MAX].rstrip("-.")
    return Taint(key=MISMATCH_TAINT, value=value, effect=NO_SCHEDULE)


def managed_taint(taints: tuple[Taint, ...]) -> Taint | None:
    """Return the taint added by the controller, if any."""
    return next(
        (
            taint
            for taint in taints
            if taint.key == MISMATCH_TAINT and taint.effect == NO_SCHEDULE and taint.value
        ),
        None,
    )


def is_tainted(taints: tuple[Taint, ...]) -> bool:
    """Return whether a mismatch taint is present, regardless of its origin."""
    return any(taint.key == MISMATCH_TAINT and taint.effect == NO_SCHEDULE for taint in taints)
