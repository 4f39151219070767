"""Builds a profile's status: conditions, counts, mismatches and last verified devices."""

from collections.abc import Mapping, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base.timestamps import format_timestamp
from springtide.engine.profiles.commands import ProfileReason
from springtide.engine.profiles.comparison import RegisteredDevices, is_same
from springtide.engine.profiles.node_status import (
    BAD,
    GOOD,
    REASONS,
    NodeVerification,
    VerificationState,
    expected_devices,
)
from springtide.engine.templates.homogeneity import common_inventory
from springtide.model.device import Inventory
from springtide.model.device_profile import (
    ConditionType,
    DeviceProfile,
    FamilyDevices,
    OnMismatch,
    ProfileCondition,
    ProfileMismatch,
    ProfileStatus,
    StoredProfile,
    unrepresentable_reason,
)
from springtide.model.rejection import Rejection

MISMATCHES_MAX: Final = 32
_NOTHING: Final[FamilyDevices] = ()
TRUE, FALSE, UNKNOWN = "True", "False", "Unknown"
_ALL_MATCH: Final = "All registered nodes match the profile."


class ProfileNode(msgspec.Struct, frozen=True, kw_only=True):
    """A node of a profile, with its verification result."""

    name: str
    registered: RegisteredDevices
    judgement: NodeVerification


def devices_to_adopt(profile: DeviceProfile, members: Sequence[ProfileNode]) -> FamilyDevices | str:
    """Return the devices common to the nodes, or an error message."""
    ready = [each for each in members if each.judgement.standing is not VerificationState.JOINING]
    families = sorted({family for each in ready for family in each.registered})
    devices: FamilyDevices = ()
    for family in families:
        samples = [
            (each.name, own)
            for each in ready
            if isinstance(own := each.registered.get(family), Inventory)
        ]
        if not samples:
            continue
        result = common_inventory(profile.name, samples, profile.homogeneity)
        if isinstance(result, Rejection):
            return result.text
        devices = (*devices, (family, result.devices))
    return unrepresentable_reason(devices) or devices


def unusable_status(
    stored: StoredProfile, reason: ProfileReason, why: str, *, now_s: float
) -> ProfileStatus:
    """Return the status of an unusable profile, keeping its previous observations."""
    values = (
        (ConditionType.VALID, FALSE, reason, why),
        (ConditionType.VERIFIED, UNKNOWN, ProfileReason.NOT_USED, "The profile is not used."),
        (ConditionType.DEGRADED, FALSE, ProfileReason.NOT_USED, "The profile is not used."),
    )
    return replace(
        stored.status,
        observed_generation=stored.generation,
        conditions=_conditions(stored, values, now_s=now_s),
    )


def build_status(
    stored: StoredProfile, profile: DeviceProfile, members: Sequence[ProfileNode], *, now_s: float
) -> ProfileStatus:
    """Return a profile's status. `members` must be sorted by name."""
    bad = [each for each in members if each.judgement.standing in BAD]
    good = sum(each.judgement.standing in GOOD for each in members)
    seen, adoption_error = _last_verified(stored, profile, members, bad)
    values = (
        (ConditionType.VALID, TRUE, ProfileReason.ACCEPTED, "The profile is valid."),
        (ConditionType.VERIFIED, *_verified(profile, members, bad)),
        (ConditionType.DEGRADED, *_degraded(profile, bad, adoption_error)),
    )
    return ProfileStatus(
        conditions=_conditions(stored, values, now_s=now_s),
        observed_generation=stored.generation,
        observed_nodes=len(members),
        verified_nodes=good,
        mismatched_nodes=len(bad),
        mismatches=tuple(
            ProfileMismatch(
                node=each.name,
                reason=REASONS[each.judgement.standing],
                message=f"{each.judgement.why[:1].upper()}{each.judgement.why[1:]}.",
            )
            for each in bad[:MISMATCHES_MAX]
        ),
        last_verified=seen,
        verified_generation=stored.generation if seen else None,
    )


def _last_verified(
    stored: StoredProfile,
    profile: DeviceProfile,
    members: Sequence[ProfileNode],
    bad: Sequence[ProfileNode],
) -> tuple[FamilyDevices, str]:
    """Return the devices expected of new nodes, and why adoption failed, if it did."""
    known = stored.status.last_verified if profile.last_verified else ()
    states = {each.judgement.standing for each in members}
    error, wanted = "", _NOTHING
    if profile.on_mismatch is OnMismatch.ADOPT and VerificationState.MISMATCH in states:
        result = devices_to_adopt(profile, members)
        error, wanted = (result, ()) if isinstance(result, str) else ("", result)
    elif states & GOOD and not bad:
        wanted = expected_devices(profile)
    if not wanted or (known and is_same(known, wanted)):
        return known, error
    return wanted, error


ConditionValues = tuple[str, ProfileReason, str]


def _verified(
    profile: DeviceProfile, members: Sequence[ProfileNode], bad: Sequence[ProfileNode]
) -> ConditionValues:
    if bad:
        return FALSE, REASONS[bad[0].judgement.standing], _mismatch_message(bad)
    states = {each.judgement.standing for each in members}
    if not states:
        return UNKNOWN, ProfileReason.NO_NODES, "The profile selects no nodes."
    if not states & GOOD:
        return (
            UNKNOWN,
            ProfileReason.AWAITING_REGISTRATION,
            "No selected node has registered its devices yet.",
        )
    if not is_same(expected_devices(profile), profile.devices):
        return (
            TRUE,
            ProfileReason.ADOPTED,
            "All registered nodes match the devices adopted in status.lastVerified.",
        )
    if VerificationState.EXCEEDS in states:
        return TRUE, ProfileReason.EXCEEDED, "All nodes satisfy the profile, and some exceed it."
    return TRUE, ProfileReason.VERIFIED, _ALL_MATCH


def _degraded(
    profile: DeviceProfile, bad: Sequence[ProfileNode], adoption_error: str
) -> ConditionValues:
    if adoption_error:
        return (
            TRUE,
            ProfileReason.HETEROGENEOUS,
            f"Cannot adopt the registered devices: {adoption_error}.",
        )
    degrading = [each for each in bad if _degrades(profile, each)]
    if degrading:
        return TRUE, REASONS[degrading[0].judgement.standing], _mismatch_message(degrading)
    if bad:
        return FALSE, ProfileReason.MISMATCH, "Mismatched nodes are only reported."
    return FALSE, ProfileReason.AS_PROMISED, "No node differs from the profile."


def _degrades(profile: DeviceProfile, member: ProfileNode) -> bool:
    match member.judgement.standing:
        case VerificationState.TIMED_OUT:
            return True
        case VerificationState.MALFORMED:
            return profile.on_mismatch is not OnMismatch.REPORT
        case _:
            return profile.on_mismatch is OnMismatch.QUARANTINE


def _mismatch_message(bad: Sequence[ProfileNode]) -> str:
    more = f" {len(bad) - 1} more differ." if len(bad) > 1 else ""
    return f"Node {bad[0].name}: {bad[0].judgement.why}.{more}"


def _conditions(
    stored: StoredProfile,
    values: Sequence[tuple[ConditionType, str, ProfileReason, str]],
    *,
    now_s: float,
) -> tuple[ProfileCondition, ...]:
    known: Mapping[str, ProfileCondition] = {each.type: each for each in stored.status.conditions}
    return tuple(
        ProfileCondition(
            type=kind,
            status=state,
            reason=reason,
            message=message,
            observed_generation=stored.generation,
            changed=_since(known.get(kind), state, now_s),
        )
        for kind, state, reason, message in values
    )


def _since(known: ProfileCondition | None, state: str, now_s: float) -> str:
    if known is not None and known.status == state and known.changed:
        return known.changed
    return format_timestamp(now_s)
