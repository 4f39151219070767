"""The verification state of one node."""

from datetime import datetime
from enum import StrEnum
from typing import Final

import msgspec

from springtide.engine.profiles.commands import ProfileReason
from springtide.engine.profiles.comparison import (
    ComparisonOutcome,
    InventoryComparison,
    RegisteredDevices,
    compare_inventory,
)
from springtide.model.device_profile import DeviceProfile, FamilyDevices, OnMismatch


class VerificationState(StrEnum):
    """A node's state. `JOINING` and `AWAITING` are transient."""

    JOINING = "Joining"
    AWAITING = "AwaitingRegistration"
    VERIFIED = "Verified"
    EXCEEDS = "Exceeds"
    MISMATCH = "Mismatch"
    MALFORMED = "Malformed"
    TIMED_OUT = "RegistrationTimeout"


DETAIL_CHARS_MAX: Final = 512

GOOD: Final = frozenset({VerificationState.VERIFIED, VerificationState.EXCEEDS})
BAD: Final = frozenset(
    {VerificationState.MISMATCH, VerificationState.MALFORMED, VerificationState.TIMED_OUT}
)
MISMATCHED: Final = frozenset({VerificationState.MISMATCH, VerificationState.MALFORMED})

_STATES: Final = {
    ComparisonOutcome.VERIFIED: VerificationState.VERIFIED,
    ComparisonOutcome.EXCEEDS: VerificationState.EXCEEDS,
    ComparisonOutcome.MISMATCH: VerificationState.MISMATCH,
    ComparisonOutcome.MALFORMED: VerificationState.MALFORMED,
}
REASONS: Final = {
    VerificationState.VERIFIED: ProfileReason.VERIFIED,
    VerificationState.EXCEEDS: ProfileReason.EXCEEDED,
    VerificationState.MISMATCH: ProfileReason.MISMATCH,
    VerificationState.MALFORMED: ProfileReason.MALFORMED,
    VerificationState.TIMED_OUT: ProfileReason.TIMED_OUT,
}


class NodeVerification(msgspec.Struct, frozen=True, kw_only=True):
    """A node's state, its details, and when to check it again."""

    state: VerificationState
    detail: str = ""
    comparison: InventoryComparison | None = None
    due_s: float | None = None


def expected_devices(profile: DeviceProfile) -> FamilyDevices:
    """Return the adopted devices if there are any, otherwise those in the spec."""
    if profile.on_mismatch is OnMismatch.ADOPT and profile.last_verified:
        return profile.last_verified
    return profile.devices


def verify_node(
    profile: DeviceProfile,
    registered: RegisteredDevices,
    *,
    ready_since_s: float | None,
    now_s: float,
) -> NodeVerification:
    """Verify a node. `ready_since_s` is None if it is not ready."""
    if ready_since_s is None:
        return NodeVerification(state=VerificationState.JOINING)
    comparison = compare_inventory(expected_devices(profile), registered)
    if comparison.outcome is not ComparisonOutcome.UNREGISTERED:
        state = _STATES[comparison.outcome]
        return NodeVerification(
            state=state, detail=_truncate(comparison.text), comparison=comparison
        )
    due_s = ready_since_s + profile.registration_timeout_s
    if now_s < due_s:
        return NodeVerification(
            state=VerificationState.AWAITING, detail=comparison.text, due_s=due_s
        )
    detail = f"{comparison.text} {profile.registration_timeout_s:g} s after the node became ready"
    return NodeVerification(state=VerificationState.TIMED_OUT, detail=detail)


def _truncate(text: str) -> str:
    """Truncate a message: registrations are unbounded, and a status lists many nodes."""
    return text if len(text) <= DETAIL_CHARS_MAX else f"{text[: DETAIL_CHARS_MAX - 1]}…"


def unix_s(text: str) -> float | None:
    """Parse an API timestamp to Unix seconds; None if it is empty or invalid."""
    try:
        return datetime.fromisoformat(text).timestamp() if text else None
    except ValueError:
        return None
