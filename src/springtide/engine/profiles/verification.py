"""All profiles and all nodes: what is found out about them, and what the cluster is to be told.

A pure machine. What is seen is only remembered, and judged when time passes, so that many changes at once
are told once. Everything is derived anew from what is seen: who starts, or begins to lead, comes to the
same, and what the cluster says already is not said again.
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
"""After so long something that did not come about is asked for again."""
REWRITE_S: Final = 60.0
"""After so long a status is written again that did not stay as it was written."""


class ProfileVerifier:
    """The machine; since it began, `counted` are outcomes, and `differing` nodes that differ by field."""

    def __init__(self, families: Mapping[str, DeviceFamily]) -> None:
        self.roster = VerificationCache(families)
        self._is_leading = False
        self.counted: dict[VerificationState, int] = dict.fromkeys(REASONS, 0)
        self.differing: dict[str, int] = {}

    def lead(self, *, is_leading: bool) -> None:
        """Begin or stop to tell the cluster; who begins judges everything anew."""
        self._is_leading = is_leading
        self.roster.begin()

    def tick(self, *, now_s: float) -> ProfileCommands:
        """Judge what has changed, and return what the cluster is to be told."""
        if not self._is_leading:
            return ()
        self.roster.settle_contradictions()
        nodes, self.roster.dirty_nodes = self.roster.dirty_nodes | self._due(now_s), set()
        commands = [each for name in sorted(nodes) for each in self._judge(name, now_s)]
        profiles, self.roster.dirty_profiles = self.roster.dirty_profiles, set()
        commands += [each for name in sorted(profiles) for each in self._say(name, now_s)]
        self.roster.has_begun = True
        return tuple(commands)

    def failed(self, command: ProfileCommand) -> None:
        """Take in that a command was not performed; it is asked for again after a while."""
        match command:
            case Quarantine(node=name) | Release(node=name):
                self.roster.dirty_nodes.add(name)
            case WriteStatus(profile=name):
                self.roster.dirty_profiles.add(name)
                if (held := self.roster.profiles.get(name)) is not None:
                    held.again_s = held.asked_s + RETRY_S
            case TellNode():
                pass

    def _due(self, now_s: float) -> set[str]:
        return {
            name
            for held in self.roster.profiles.values()
            for name in held.nodes
            if (known := self.roster.nodes.get(name)) is not None
            and known.judgement is not None
            and known.judgement.due_s is not None
            and known.judgement.due_s <= now_s
        }

    def _judge(self, name: str, now_s: float) -> Iterator[ProfileCommand]:
        known = self.roster.nodes.get(name)
        if known is None:
            return
        self._keep_ready(known, now_s)
        profile = self.roster.profile_of(known)
        if profile is None:
            self.roster.leave(known)
            known.profile, known.judgement, known.is_old_news = "", None, False
            if not self.roster.is_held_back(known.node):
                yield from self._release(known, now_s)
            return
        before, was = known.judgement, known.profile
        known.profile = profile.name
        known.judgement = verify_node(
            profile, known.registered, ready_since_s=known.ready_since_s, now_s=now_s
        )
        if was != profile.name:
            self.roster.leave(known, was)
        self.roster.profiles[profile.name].nodes.add(name)
        if before != known.judgement or was != profile.name:
            self.roster.dirty_profiles.add(profile.name)
            yield from self._told(known, profile, before if was == profile.name else None)
        known.is_old_news = False
        yield from self._tainted(known, profile, now_s)

    def _keep_ready(self, known: ObservedNode, now_s: float) -> None:
        if not known.node.is_ready:
            known.ready_since_s = None
        elif (told_s := unix_s(known.node.ready_since)) is not None:
            known.ready_since_s = told_s
        elif known.ready_since_s is None:
            known.ready_since_s = now_s

    def _told(
        self, known: ObservedNode, profile: DeviceProfile, before: NodeVerification | None
    ) -> Iterator[ProfileCommand]:
        """Yield the event about an outcome that is not known to everybody yet."""
        judgement = known.judgement
        assert judgement is not None
        reason = REASONS.get(judgement.standing)
        if reason is None:
            return
        is_same = before is not None and (before.standing, before.why) == (
            judgement.standing,
            judgement.why,
        )
        if is_same or (known.is_old_news and self._is_said(known, profile.name, reason)):
            return
        self._count(judgement)
        yield TellNode(
            node=known.node.name,
            uid=known.node.uid,
            profile=profile.name,
            reason=reason,
            message=event_message(profile, judgement),
            is_warning=judgement.standing in BAD,
        )

    def _count(self, judgement: NodeVerification) -> None:
        self.counted[judgement.standing] += 1
        if judgement.standing is VerificationState.MISMATCH and judgement.comparison is not None:
            for field in {each.field for each in judgement.comparison.differences}:
                self.differing[field] = self.differing.get(field, 0) + 1

    def _is_said(self, known: ObservedNode, profile: str, reason: ProfileReason) -> bool:
        """Return whether the profile's status says so already, of a node that was there at the beginning."""
        said = self.roster.profiles[profile].stored.status
        judgement = known.judgement
        assert judgement is not None
        if judgement.standing in GOOD:
            return said.verified_nodes > 0
        mismatches: tuple[ProfileMismatch, ...] = said.mismatches
        return any(each.node == known.node.name and each.reason == reason for each in mismatches)

    def _tainted(
        self, known: ObservedNode, profile: DeviceProfile, now_s: float
    ) -> Iterator[ProfileCommand]:
        assert known.judgement is not None
        standing = known.judgement.standing
        if standing in MISMATCHED and profile.on_mismatch is OnMismatch.QUARANTINE:
            taint = quarantine_taint(profile.name)
            if not is_tainted(known.node.taints) and self._may_ask(known, now_s):
                yield Quarantine(node=known.node.name, uid=known.node.uid, taint=taint)
        elif standing in GOOD or standing in MISMATCHED:
            yield from self._release(known, now_s)

    def _release(self, known: ObservedNode, now_s: float) -> Iterator[ProfileCommand]:
        taint = own_taint(known.node.taints)
        if taint is not None and self._may_ask(known, now_s):
            yield Release(node=known.node.name, uid=known.node.uid, taint=taint)

    def _may_ask(self, known: ObservedNode, now_s: float) -> bool:
        """Return whether the node was not asked about just now; if it was, look at it again later."""
        if now_s - known.asked_s < RETRY_S:
            self.roster.dirty_nodes.add(known.node.name)
            return False
        known.asked_s = now_s
        return True

    def _say(self, name: str, now_s: float) -> Iterator[ProfileCommand]:
        held = self.roster.profiles.get(name)
        if held is None:
            return
        wanted = self._status(held, now_s)
        if wanted == held.stored.status:
            return
        if _is_already_requested(wanted, held.asked) and now_s < held.again_s:
            self.roster.dirty_profiles.add(name)
            return
        held.asked, held.asked_s, held.again_s = wanted, now_s, now_s + REWRITE_S
        stored = held.stored
        yield WriteStatus(profile=name, uid=stored.uid, version=stored.version, status=wanted)

    def _status(self, held: ObservedProfile, now_s: float) -> ProfileStatus:
        stored = held.stored
        if stored.profile is None or held.fault:
            reason = (
                ProfileReason.INVALID if stored.profile is None else ProfileReason.UNKNOWN_VENDOR
            )
            return unusable_status(stored, reason, held.fault, now_s=now_s)
        if why := self.roster.contrary.get(stored.name):
            return unusable_status(stored, ProfileReason.CONTRADICTED, why, now_s=now_s)
        members = [
            ProfileNode(name=each, registered=known.registered, judgement=known.judgement)
            for each in sorted(held.nodes)
            if (known := self.roster.nodes[each]).judgement is not None
        ]
        return build_status(stored, stored.profile, members, now_s=now_s)

    def standings(self) -> dict[tuple[str, VerificationState], int]:
        """Return how many nodes of each profile stand how."""
        found: dict[tuple[str, VerificationState], int] = {}
        for known in self.roster.nodes.values():
            if known.judgement is not None:
                key = (known.profile, known.judgement.standing)
                found[key] = found.get(key, 0) + 1
        return found


def _is_already_requested(wanted: ProfileStatus, asked: ProfileStatus | None) -> bool:
    """Return whether this was asked for already, but for the time of day."""
    return asked is not None and _without_timestamps(wanted) == _without_timestamps(asked)


def _without_timestamps(each: ProfileStatus) -> ProfileStatus:
    return replace(each, conditions=tuple(replace(one, changed="") for one in each.conditions))


def event_message(profile: DeviceProfile, judgement: NodeVerification) -> str:
    """Return what is told of a node."""
    why = f"{judgement.why[:1].upper()}{judgement.why[1:]}"
    match judgement.standing:
        case VerificationState.VERIFIED:
            return f"The node has registered what the device profile {profile.name} promises."
        case VerificationState.EXCEEDS:
            return f"{why}: more than the device profile {profile.name} promises."
        case VerificationState.TIMED_OUT:
            return (
                f"{why}, though the device profile {profile.name} promises them. "
                "Check its device plugin."
            )
        case _:
            return f"{why}. {_consequence(profile)}"


def _consequence(profile: DeviceProfile) -> str:
    match profile.on_mismatch:
        case OnMismatch.QUARANTINE:
            return (
                f"The device profile {profile.name} has the node tainted until both agree: "
                "correct the node or the profile."
            )
        case OnMismatch.REPORT:
            return f"The device profile {profile.name} only reports it: correct it or the node."
        case OnMismatch.ADOPT:
            return f"The device profile {profile.name} adopts what its nodes agree on."
