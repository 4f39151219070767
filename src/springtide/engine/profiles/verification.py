"""The profile controller as a pure state machine.

Watch events only update the cache; ticks verify the dirty objects, which batches writes. All state
derives from the cluster, so a restarted controller or a new leader reaches the same result and does
not repeat reported events.
"""

from collections.abc import Iterator, Mapping
from typing import Final

from msgspec.structs import replace

from springtide.engine.devices.family import DeviceFamily
from springtide.engine.profiles.cache import ObservedNode, ObservedProfile, VerificationCache
from springtide.engine.profiles.commands import (
    ProfileCommand,
    ProfileCommands,
    ProfileReason,
    Quarantine,
    Release,
    TellNode,
    WriteStatus,
    is_tainted,
    managed_taint,
    quarantine_taint,
)
from springtide.engine.profiles.node_status import (
    BAD,
    GOOD,
    MISMATCHED,
    REASONS,
    NodeVerification,
    VerificationState,
    unix_s,
    verify_node,
)
from springtide.engine.profiles.status import ProfileNode, build_status, unusable_status
from springtide.model.device_profile import (
    DeviceProfile,
    OnMismatch,
    ProfileMismatch,
    ProfileStatus,
)

RETRY_S: Final = 5.0
"""Delay before a failed command is retried."""
REWRITE_S: Final = 60.0
"""Delay before a status is rewritten if the stored one still differs."""


class ProfileVerifier:
    """Verifies nodes, and counts the results and the mismatched fields."""

    def __init__(self, families: Mapping[str, DeviceFamily]) -> None:
        self.cache = VerificationCache(families)
        self._is_leading = False
        self.result_counts: dict[VerificationState, int] = dict.fromkeys(REASONS, 0)
        self.mismatches_by_field: dict[str, int] = {}

    def set_leading(self, *, is_leading: bool) -> None:
        """Handle a change of leadership. A new leader verifies everything again."""
        self._is_leading = is_leading
        self.cache.reset()

    def tick(self, *, now_s: float) -> ProfileCommands:
        """Verify the changed objects and return the resulting commands."""
        if not self._is_leading:
            return ()
        self.cache.refresh_conflicts()
        nodes, self.cache.dirty_nodes = self.cache.dirty_nodes | self._due(now_s), set()
        commands = [command for name in sorted(nodes) for command in self._verify(name, now_s)]
        profiles, self.cache.dirty_profiles = self.cache.dirty_profiles, set()
        commands += [
            command for name in sorted(profiles) for command in self._update_status(name, now_s)
        ]
        self.cache.has_synced = True
        return tuple(commands)

    def on_failure(self, command: ProfileCommand) -> None:
        """Schedule a retry of a failed command."""
        match command:
            case Quarantine(node=name) | Release(node=name):
                self.cache.dirty_nodes.add(name)
            case WriteStatus(profile=name):
                self.cache.dirty_profiles.add(name)
                if (cached := self.cache.profiles.get(name)) is not None:
                    cached.resend_at_s = cached.sent_at_s + RETRY_S
            case TellNode():
                pass

    def _due(self, now_s: float) -> set[str]:
        return {
            name
            for cached in self.cache.profiles.values()
            for name in cached.nodes
            if (observed := self.cache.nodes.get(name)) is not None
            and observed.verification is not None
            and observed.verification.due_s is not None
            and observed.verification.due_s <= now_s
        }

    def _verify(self, name: str, now_s: float) -> Iterator[ProfileCommand]:
        observed = self.cache.nodes.get(name)
        if observed is None:
            return
        self._update_ready_since(observed, now_s)
        profile = self.cache.profile_of(observed)
        if profile is None:
            self.cache.detach_node(observed)
            observed.profile, observed.verification, observed.is_from_initial_sync = "", None, False
            if not self.cache.has_unusable_profile(observed.node):
                yield from self._release(observed, now_s)
            return
        before, previous_profile = observed.verification, observed.profile
        observed.profile = profile.name
        observed.verification = verify_node(
            profile, observed.registered, ready_since_s=observed.ready_since_s, now_s=now_s
        )
        if previous_profile != profile.name:
            self.cache.detach_node(observed, previous_profile)
        self.cache.profiles[profile.name].nodes.add(name)
        if before != observed.verification or previous_profile != profile.name:
            self.cache.dirty_profiles.add(profile.name)
            yield from self._report(
                observed, profile, before if previous_profile == profile.name else None
            )
        observed.is_from_initial_sync = False
        yield from self._reconcile_taint(observed, profile, now_s)

    def _update_ready_since(self, observed: ObservedNode, now_s: float) -> None:
        if not observed.node.is_ready:
            observed.ready_since_s = None
        elif (since_s := unix_s(observed.node.ready_since)) is not None:
            observed.ready_since_s = since_s
        elif observed.ready_since_s is None:
            observed.ready_since_s = now_s

    def _report(
        self, observed: ObservedNode, profile: DeviceProfile, before: NodeVerification | None
    ) -> Iterator[ProfileCommand]:
        """Yield a node event, unless the result was already reported."""
        result = observed.verification
        assert result is not None
        reason = REASONS.get(result.state)
        if reason is None:
            return
        is_same = before is not None and (before.state, before.detail) == (
            result.state,
            result.detail,
        )
        if is_same or (
            observed.is_from_initial_sync and self._is_reported(observed, profile.name, reason)
        ):
            return
        self._count(result)
        yield TellNode(
            node=observed.node.name,
            uid=observed.node.uid,
            profile=profile.name,
            reason=reason,
            message=event_message(profile, result),
            is_warning=result.state in BAD,
        )

    def _count(self, verification: NodeVerification) -> None:
        self.result_counts[verification.state] += 1
        if verification.state is VerificationState.MISMATCH and verification.comparison is not None:
            for field in {difference.field for difference in verification.comparison.differences}:
                self.mismatches_by_field[field] = self.mismatches_by_field.get(field, 0) + 1

    def _is_reported(self, observed: ObservedNode, profile: str, reason: ProfileReason) -> bool:
        """Return whether the profile's status already reflects this node's result."""
        reported = self.cache.profiles[profile].stored.status
        result = observed.verification
        assert result is not None
        if result.state in GOOD:
            return reported.verified_nodes > 0
        mismatches: tuple[ProfileMismatch, ...] = reported.mismatches
        return any(
            entry.node == observed.node.name and entry.reason == reason for entry in mismatches
        )

    def _reconcile_taint(
        self, observed: ObservedNode, profile: DeviceProfile, now_s: float
    ) -> Iterator[ProfileCommand]:
        assert observed.verification is not None
        state = observed.verification.state
        if state in MISMATCHED and profile.on_mismatch is OnMismatch.QUARANTINE:
            taint = quarantine_taint(profile.name)
            if not is_tainted(observed.node.taints) and self._may_update(observed, now_s):
                yield Quarantine(node=observed.node.name, uid=observed.node.uid, taint=taint)
        elif state in GOOD or state in MISMATCHED:
            yield from self._release(observed, now_s)

    def _release(self, observed: ObservedNode, now_s: float) -> Iterator[ProfileCommand]:
        taint = managed_taint(observed.node.taints)
        if taint is not None and self._may_update(observed, now_s):
            yield Release(node=observed.node.name, uid=observed.node.uid, taint=taint)

    def _may_update(self, observed: ObservedNode, now_s: float) -> bool:
        """Rate-limit taint updates per node, and requeue the node if it is too early."""
        if now_s - observed.requested_at_s < RETRY_S:
            self.cache.dirty_nodes.add(observed.node.name)
            return False
        observed.requested_at_s = now_s
        return True

    def _update_status(self, name: str, now_s: float) -> Iterator[ProfileCommand]:
        cached = self.cache.profiles.get(name)
        if cached is None:
            return
        desired = self._status(cached, now_s)
        if desired == cached.stored.status:
            return
        if _is_already_requested(desired, cached.sent_status) and now_s < cached.resend_at_s:
            self.cache.dirty_profiles.add(name)
            return
        cached.sent_status, cached.sent_at_s, cached.resend_at_s = desired, now_s, now_s + REWRITE_S
        stored = cached.stored
        yield WriteStatus(profile=name, uid=stored.uid, version=stored.version, status=desired)

    def _status(self, cached: ObservedProfile, now_s: float) -> ProfileStatus:
        stored = cached.stored
        if stored.profile is None or cached.error:
            reason = (
                ProfileReason.INVALID if stored.profile is None else ProfileReason.UNKNOWN_VENDOR
            )
            return unusable_status(stored, reason, cached.error, now_s=now_s)
        if detail := self.cache.conflicts.get(stored.name):
            return unusable_status(stored, ProfileReason.CONTRADICTED, detail, now_s=now_s)
        nodes = [
            ProfileNode(
                name=name, registered=observed.registered, verification=observed.verification
            )
            for name in sorted(cached.nodes)
            if (observed := self.cache.nodes[name]).verification is not None
        ]
        return build_status(stored, stored.profile, nodes, now_s=now_s)

    def node_counts(self) -> dict[tuple[str, VerificationState], int]:
        """Count nodes by profile and state."""
        counts: dict[tuple[str, VerificationState], int] = {}
        for observed in self.cache.nodes.values():
            if observed.verification is not None:
                key = (observed.profile, observed.verification.state)
                counts[key] = counts.get(key, 0) + 1
        return counts


def _is_already_requested(desired: ProfileStatus, requested: ProfileStatus | None) -> bool:
    """Return whether this status was already sent, ignoring timestamps."""
    return requested is not None and _without_timestamps(desired) == _without_timestamps(requested)


def _without_timestamps(status: ProfileStatus) -> ProfileStatus:
    return replace(
        status, conditions=tuple(replace(condition, changed="") for condition in status.conditions)
    )


def event_message(profile: DeviceProfile, verification: NodeVerification) -> str:
    """Return the node event's message: the finding and its consequence."""
    detail = f"{verification.detail[:1].upper()}{verification.detail[1:]}"
    match verification.state:
        case VerificationState.VERIFIED:
            return f"The registered devices match device profile {profile.name}."
        case VerificationState.EXCEEDS:
            return f"{detail}. The node exceeds device profile {profile.name}."
        case VerificationState.TIMED_OUT:
            return (
                f"{detail}, but device profile {profile.name} expects them. Check the device "
                "plugin."
            )
        case _:
            return f"{detail}. {_consequence(profile)}"


def _consequence(profile: DeviceProfile) -> str:
    match profile.on_mismatch:
        case OnMismatch.QUARANTINE:
            return (
                f"The node is tainted until it matches device profile {profile.name}. Correct "
                "the node or the profile."
            )
        case OnMismatch.REPORT:
            return (
                f"Device profile {profile.name} only reports mismatches. Correct the node or "
                "the profile."
            )
        case OnMismatch.ADOPT:
            return (
                f"Device profile {profile.name} adopts the devices that its nodes have in common."
            )
