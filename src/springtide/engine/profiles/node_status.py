"""How one node stands to its profile at a moment."""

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
    """What is known of a node; the first two are not outcomes yet."""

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
    """How a node stands, why in a part of a sentence, and until when nothing but news changes that."""

    standing: VerificationState
    why: str = ""
    comparison: InventoryComparison | None = None
    due_s: float | None = None


def expected_devices(profile: DeviceProfile) -> FamilyDevices:
    """Return what nodes have to register: what was promised, or what was adopted since."""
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
    """Return how a node stands that has been ready since then; None says that it is not ready."""
    if ready_since_s is None:
        return NodeVerification(standing=VerificationState.JOINING)
    comparison = compare_inventory(expected_devices(profile), registered)
    if comparison.outcome is not ComparisonOutcome.UNREGISTERED:
        standing = _STATES[comparison.outcome]
        return NodeVerification(
            standing=standing, why=_truncate(comparison.text), comparison=comparison
        )
    due_s = ready_since_s + profile.registration_timeout_s
    if now_s < due_s:
        return NodeVerification(
            standing=VerificationState.AWAITING, why=comparison.text, due_s=due_s
        )
    why = f"{comparison.text} {profile.registration_timeout_s:g} s after it was ready"
    return NodeVerification(standing=VerificationState.TIMED_OUT, why=why)


def _truncate(text: str) -> str:
    """Return a text that is told of many nodes at once; what a node registers may be of any length."""
    return text if len(text) <= DETAIL_CHARS_MAX else f"{text[: DETAIL_CHARS_MAX - 1]}…"


def unix_s(text: str) -> float | None:
    """Return a time of the API as Unix seconds, None if it is none."""
    try:
        return datetime.fromisoformat(text).timestamp() if text else None
    except ValueError:
        return None
