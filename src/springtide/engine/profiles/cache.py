"""Cache of profiles and nodes, with dirty tracking.

Relevant changes mark objects for verification on the next tick. Most node updates are irrelevant
and mark nothing.
"""

from collections.abc import Mapping

import msgspec

from springtide.engine.devices.family import DeviceFamily
from springtide.engine.profiles.commands import own_taint, quarantine_taint
from springtide.engine.profiles.comparison import RegisteredDevices
from springtide.engine.profiles.matching import (
    annotated_profile,
    find_conflicts,
    matching_names,
    profile_error,
)
from springtide.engine.profiles.node_status import NodeVerification
from springtide.model.device_profile import DeviceProfile, ProfileStatus, StoredProfile
from springtide.model.node import Node

AnnotationValues = tuple[str | None, ...]


class ObservedNode(msgspec.Struct):
    """A cached node and its last verification.

    `asked_s` is the time of the last taint request. `is_old_news` marks a node from the initial
    sync, whose result may already be reported.
    """

    node: Node
    texts: AnnotationValues = ()
    registered: RegisteredDevices = {}
    selected: tuple[str, ...] = ()
    ready_since_s: float | None = None
    profile: str = ""
    judgement: NodeVerification | None = None
    asked_s: float = float("-inf")
    is_old_news: bool = False


class ObservedProfile(msgspec.Struct):
    """A cached profile. `asked` is the last status sent; it is not resent before `again_s`."""

    stored: StoredProfile
    fault: str = ""
    nodes: set[str] = msgspec.field(default_factory=set)
    asked: ProfileStatus | None = None
    asked_s: float = 0.0
    again_s: float = float("-inf")


class VerificationCache:
    """Nodes and profiles by name. `contrary` has the messages of conflicting profiles."""

    def __init__(self, families: Mapping[str, DeviceFamily]) -> None:
        self._families = families
        self._kinds = [kind for family in families.values() for kind in family.registrations()]
        self.nodes: dict[str, ObservedNode] = {}
        self.profiles: dict[str, ObservedProfile] = {}
        self.contrary: dict[str, str] = {}
        self.dirty_nodes: set[str] = set()
        self.dirty_profiles: set[str] = set()
        self.has_begun = False
        self._is_contrary_stale = False

    def begin(self) -> None:
        """Discard all results and treat the cached objects as an initial sync."""
        self.has_begun = False
        for cached in self.profiles.values():
            cached.asked = None
            cached.nodes.clear()
        for observed in self.nodes.values():
            observed.profile, observed.judgement, observed.is_old_news = "", None, True
        self.dirty_nodes.update(self.nodes)
        self.dirty_profiles.update(self.profiles)

    def profile_seen(self, stored: StoredProfile) -> None:
        """Add or update a profile."""
        cached = self.profiles.get(stored.name)
        if cached is None or cached.stored.uid != stored.uid:
            cached = self.profiles[stored.name] = ObservedProfile(stored=stored)
            before = None
        else:
            before = cached.stored.profile
        cached.stored = stored
        cached.fault = profile_error(stored, self._families)
        self.dirty_profiles.add(stored.name)
        if before != stored.profile or before is None:
            self._rematch(stored.name)

    def profile_gone(self, name: str) -> None:
        if self.profiles.pop(name, None) is not None:
            self._rematch(name)
            self.dirty_nodes.update(self._tainted_by(name))

    def node_seen(self, node: Node) -> None:
        """Add or update a node, marking it dirty only if a relevant field changed."""
        observed = self.nodes.get(node.name)
        if observed is None or observed.node.uid != node.uid:
            self.node_gone(node.name)
            observed = self.nodes[node.name] = ObservedNode(
                node=node, is_old_news=not self.has_begun
            )
            self._match(observed)
        elif not self._is_news(observed, node):
            observed.node = node
            return
        observed.node = node
        self._read(observed)
        self.dirty_nodes.add(node.name)

    def node_gone(self, name: str) -> None:
        observed = self.nodes.pop(name, None)
        if observed is None:
            return
        self.dirty_nodes.discard(name)
        self.leave(observed)
        self._is_contrary_stale |= len(observed.selected) > 1

    def _is_news(self, observed: ObservedNode, node: Node) -> bool:
        before = observed.node
        if node.labels != before.labels or annotated_profile(node) != annotated_profile(before):
            self._match(msgspec.structs.replace(observed, node=node), into=observed)
            return True
        return (
            node.taints != before.taints
            or (node.is_ready, node.ready_since) != (before.is_ready, before.ready_since)
            or self._texts(node) != observed.texts
        )

    def _texts(self, node: Node) -> AnnotationValues:
        return tuple(
            value
            for kind in self._kinds
            if kind.is_on(node)
            for value in (kind.word, *kind.inputs(node))
        )

    def _read(self, observed: ObservedNode) -> None:
        """Parse the node's registrations, unless they are unchanged."""
        texts = self._texts(observed.node)
        if texts == observed.texts and observed.texts:
            return
        results = ((name, each.inventory(observed.node)) for name, each in self._families.items())
        observed.texts = texts
        observed.registered = {name: each for name, each in results if each is not None}

    def _usable(self) -> dict[str, DeviceProfile]:
        return {
            name: cached.stored.profile
            for name, cached in self.profiles.items()
            if cached.stored.profile is not None and not cached.fault
        }

    def _rematch(self, name: str) -> None:
        """Rematch all nodes against a changed or deleted profile."""
        profile = self._usable().get(name)
        for node_name, observed in self.nodes.items():
            was = name in observed.selected
            is_now = profile is not None and profile.describes(observed.node.labels)
            if was != is_now:
                others = {each for each in observed.selected if each != name}
                observed.selected = tuple(sorted({*others, name} if is_now else others))
            if was or is_now or annotated_profile(observed.node) == name:
                self.dirty_nodes.add(node_name)
                self._is_contrary_stale |= was or len(observed.selected) > 1
        self.dirty_profiles.add(name)

    def _match(self, observed: ObservedNode, *, into: ObservedNode | None = None) -> None:
        selected = matching_names(self._usable(), observed.node)
        self._is_contrary_stale |= max(len(selected), len(observed.selected)) > 1
        (into or observed).selected = selected

    def settle_contradictions(self) -> None:
        """Recompute profile conflicts if they may have changed."""
        if not self._is_contrary_stale:
            return
        self._is_contrary_stale = False
        selected = {
            name: observed.selected
            for name, observed in self.nodes.items()
            if len(observed.selected) > 1
        }
        found = find_conflicts(self._usable(), selected)
        changed = found.keys() ^ self.contrary.keys()
        self.contrary = found
        self.dirty_profiles.update(self.profiles.keys() & (found.keys() | changed))
        for observed in self.nodes.values():
            if changed.intersection((*observed.selected, annotated_profile(observed.node))):
                self.dirty_nodes.add(observed.node.name)

    def profile_of(self, known: ObservedNode) -> DeviceProfile | None:
        own = annotated_profile(known.node)
        for name in (own,) if own else known.selected:
            cached = self.profiles.get(name)
            if cached is not None and not cached.fault and name not in self.contrary:
                return cached.stored.profile
        return None

    def is_held_back(self, node: Node) -> bool:
        """Return whether the profile that tainted the node exists but is unusable."""
        taint = own_taint(node.taints)
        return any(
            quarantine_taint(name) == taint
            and (cached.fault or name in self.contrary or cached.stored.profile is None)
            for name, cached in self.profiles.items()
        )

    def _tainted_by(self, profile: str) -> set[str]:
        taint = quarantine_taint(profile)
        return {name for name, observed in self.nodes.items() if taint in observed.node.taints}

    def leave(self, known: ObservedNode, profile: str | None = None) -> None:
        """Remove a node from the given profile, by default its current one."""
        cached = self.profiles.get(known.profile if profile is None else profile)
        if cached is not None and known.node.name in cached.nodes:
            cached.nodes.discard(known.node.name)
            self.dirty_profiles.add(cached.stored.name)
