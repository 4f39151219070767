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
    own_taint,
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
    """Verifies nodes. `counted` totals the results, and `differing` mismatches by field."""

    def __init__(self, families: Mapping[str, DeviceFamily]) -> None:
        self.roster = VerificationCache(families)
        self._is_leading = False
        self.counted: dict[VerificationState, int] = dict.fromkeys(REASONS, 0)
        self.differing: dict[str, int] = {}

    def lead(self, *, is_leading: bool) -> None:
        """Handle a change of leadership. A new leader verifies everything again."""
        self._is_leading = is_leading
        self.roster.begin()

    def tick(self, *, now_s: float) -> ProfileCommands:
        """Verify the changed objects and return the resulting commands."""
        if not self._is_leading:
            return ()
        self.roster.settle_contradictions()
        nodes, self.roster.dirty_nodes = self.roster.dirty_nodes | self._due(now_s), set()
        commands = [each for name in sorted(nodes) for each in self._verify(name, now_s)]
        profiles, self.roster.dirty_profiles = self.roster.dirty_profiles, set()
        commands += [each for name in sorted(profiles) for each in self._update_status(name, now_s)]
        self.roster.has_begun = True
        return tuple(commands)

    def failed(self, command: ProfileCommand) -> None:
        """Schedule a retry of a failed command."""
        match command:
            case Quarantine(node=name) | Release(node=name):
                self.roster.dirty_nodes.add(name)
            case WriteStatus(profile=name):
                self.roster.dirty_profiles.add(name)
                if (cached := self.roster.profiles.get(name)) is not None:
                    cached.again_s = cached.asked_s + RETRY_S
            case TellNode():
                pass

    def _due(self, now_s: float) -> set[str]:
        return {
            name
            for cached in self.roster.profiles.values()
            for name in cached.nodes
            if (observed := self.roster.nodes.get(name)) is not None
            and observed.judgement is not None
            and observed.judgement.due_s is not None
            and observed.judgement.due_s <= now_s
        }

    def _verify(self, name: str, now_s: float) -> Iterator[ProfileCommand]:
        observed = self.roster.nodes.get(name)
        if observed is None:
            return
        self._keep_ready(observed, now_s)
        profile = self.roster.profile_of(observed)
        if profile is None:
            self.roster.leave(observed)
            observed.profile, observed.judgement, observed.is_old_news = "", None, False
            if not self.roster.is_held_back(observed.node):
                yield from self._release(observed, now_s)
            return
        before, was = observed.judgement, observed.profile
        observed.profile = profile.name
        observed.judgement = verify_node(
            profile, observed.registered, ready_since_s=observed.ready_since_s, now_s=now_s
        )
        if was != profile.name:
            self.roster.leave(observed, was)
        self.roster.profiles[profile.name].nodes.add(name)
        if before != observed.judgement or was != profile.name:
            self.roster.dirty_profiles.add(profile.name)
            yield from self._report(observed, profile, before if was == profile.name else None)
        observed.is_old_news = False
        yield from self._tainted(observed, profile, now_s)

    def _keep_ready(self, observed: ObservedNode, now_s: float) -> None:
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
        result = observed.judgement
        assert result is not None
        reason = REASONS.get(result.standing)
        if reason is None:
            return
        is_same = before is not None and (before.standing, before.why) == (
            result.standing,
            result.why,
        )
        if is_same or (observed.is_old_news and self._is_reported(observed, profile.name, reason)):
            return
        self._count(result)
        yield TellNode(
            node=observed.node.name,
            uid=observed.node.uid,
            profile=profile.name,
            reason=reason,
            message=event_message(profile, result),
            is_warning=result.standing in BAD,
        )

    def _count(self, judgement: NodeVerification) -> None:
        self.counted[judgement.standing] += 1
        if judgement.standing is VerificationState.MISMATCH and judgement.comparison is not None:
            for field in {each.field for each in judgement.comparison.differences}:
                self.differing[field] = self.differing.get(field, 0) + 1

    def _is_reported(self, observed: ObservedNode, profile: str, reason: ProfileReason) -> bool:
        """Return whether the profile's status already reflects this node's result."""
        reported = self.roster.profiles[profile].stored.status
        result = observed.judgement
        assert result is not None
        if result.standing in GOOD:
            return reported.verified_nodes > 0
        mismatches: tuple[ProfileMismatch, ...] = reported.mismatches
        return any(each.node == observed.node.name and each.reason == reason for each in mismatches)

    def _tainted(
        self, observed: ObservedNode, profile: DeviceProfile, now_s: float
    ) -> Iterator[ProfileCommand]:
        assert observed.judgement is not None
        state = observed.judgement.standing
        if state in MISMATCHED and profile.on_mismatch is OnMismatch.QUARANTINE:
            taint = quarantine_taint(profile.name)
            if not is_tainted(observed.node.taints) and self._may_update(observed, now_s):
                yield Quarantine(node=observed.node.name, uid=observed.node.uid, taint=taint)
        elif state in GOOD or state in MISMATCHED:
            yield from self._release(observed, now_s)

    def _release(self, observed: ObservedNode, now_s: float) -> Iterator[ProfileCommand]:
        taint = own_taint(observed.node.taints)
        if taint is not None and self._may_update(observed, now_s):
            yield Release(node=observed.node.name, uid=observed.node.uid, taint=taint)

    def _may_update(self, observed: ObservedNode, now_s: float) -> bool:
        """Rate-limit taint updates per node, and requeue the node if it is too early."""
        if now_s - observed.asked_s < RETRY_S:
            self.roster.dirty_nodes.add(observed.node.name)
            return False
        observed.asked_s = now_s
        return True

    def _update_status(self, name: str, now_s: float) -> Iterator[ProfileCommand]:
        cached = self.roster.profiles.get(name)
        if cached is None:
            return
        wanted = self._status(cached, now_s)
        if wanted == cached.stored.status:
            return
        if _is_already_requested(wanted, cached.asked) and now_s < cached.again_s:
            self.roster.dirty_profiles.add(name)
            return
        cached.asked, cached.asked_s, cached.again_s = wanted, now_s, now_s + REWRITE_S
        stored = cached.stored
        yield WriteStatus(profile=name, uid=stored.uid, version=stored.version, status=wanted)

    def _status(self, cached: ObservedProfile, now_s: float) -> ProfileStatus:
        stored = cached.stored
        if stored.profile is None or cached.fault:
            reason = (
                ProfileReason.INVALID if stored.profile is None else ProfileReason.UNKNOWN_VENDOR
            )
            return unusable_status(stored, reason, cached.fault, now_s=now_s)
        if detail := self.roster.contrary.get(stored.name):
            return unusable_status(stored, ProfileReason.CONTRADICTED, detail, now_s=now_s)
        members = [
            ProfileNode(name=each, registered=observed.registered, judgement=observed.judgement)
            for each in sorted(cached.nodes)
            if (observed := self.roster.nodes[each]).judgement is not None
        ]
        return build_status(stored, stored.profile, members, now_s=now_s)

    def standings(self) -> dict[tuple[str, VerificationState], int]:
        """Count nodes by profile and state."""
        found: dict[tuple[str, VerificationState], int] = {}
        for observed in self.roster.nodes.values():
            if observed.judgement is not None:
                key = (observed.profile, observed.judgement.standing)
                found[key] = found.get(key, 0) + 1
        return found


def _is_already_requested(wanted: ProfileStatus, requested: ProfileStatus | None) -> bool:
    """Return whether this status was already sent, ignoring timestamps."""
    return requested is not None and _without_timestamps(wanted) == _without_timestamps(requested)


def _without_timestamps(each: ProfileStatus) -> ProfileStatus:
    return replace(each, conditions=tuple(replace(one, changed="") for one in each.conditions))


def event_message(profile: DeviceProfile, judgement: NodeVerification) -> str:
    """Return the node event's message: the finding and its consequence."""
    detail = f"{judgement.why[:1].upper()}{judgement.why[1:]}"
    match judgement.standing:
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
