"""Cache of profiles and nodes, with dirty tracking.

Relevant changes mark objects for verification on the next tick. Most node updates are irrelevant
and mark nothing.
"""

from collections.abc import Mapping

import msgspec

from springtide.engine.devices.family import DeviceFamily
from springtide.engine.profiles.commands import managed_taint, quarantine_taint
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

    `requested_at_s` is the time of the last taint request. The result of a node from the initial
    sync may already be reported.
    """

    node: Node
    annotation_values: AnnotationValues = ()
    registered: RegisteredDevices = {}
    selected: tuple[str, ...] = ()
    ready_since_s: float | None = None
    profile: str = ""
    verification: NodeVerification | None = None
    requested_at_s: float = float("-inf")
    is_from_initial_sync: bool = False


class ObservedProfile(msgspec.Struct):
    """A cached profile. `sent_status` is not resent before `resend_at_s`."""

    stored: StoredProfile
    error: str = ""
    nodes: set[str] = msgspec.field(default_factory=set)
    sent_status: ProfileStatus | None = None
    sent_at_s: float = 0.0
    resend_at_s: float = float("-inf")


class VerificationCache:
    """Nodes and profiles by name. `conflicts` has a message per conflicting profile."""

    def __init__(self, families: Mapping[str, DeviceFamily]) -> None:
        self._families = families
        self._kinds = [kind for family in families.values() for kind in family.registrations()]
        self.nodes: dict[str, ObservedNode] = {}
        self.profiles: dict[str, ObservedProfile] = {}
        self.conflicts: dict[str, str] = {}
        self.dirty_nodes: set[str] = set()
        self.dirty_profiles: set[str] = set()
        self.has_synced = False
        self._are_conflicts_stale = False

    def reset(self) -> None:
        """Discard all results and treat the cached objects as an initial sync."""
        self.has_synced = False
        for cached in self.profiles.values():
            cached.sent_status = None
            cached.nodes.clear()
        for observed in self.nodes.values():
            observed.profile, observed.verification, observed.is_from_initial_sync = "", None, True
        self.dirty_nodes.update(self.nodes)
        self.dirty_profiles.update(self.profiles)

    def update_profile(self, stored: StoredProfile) -> None:
        """Add or update a profile."""
        cached = self.profiles.get(stored.name)
        if cached is None or cached.stored.uid != stored.uid:
            cached = self.profiles[stored.name] = ObservedProfile(stored=stored)
            before = None
        else:
            before = cached.stored.profile
        cached.stored = stored
        cached.error = profile_error(stored, self._families)
        self.dirty_profiles.add(stored.name)
        if before != stored.profile or before is None:
            self._rematch(stored.name)

    def delete_profile(self, name: str) -> None:
        if self.profiles.pop(name, None) is not None:
            self._rematch(name)
            self.dirty_nodes.update(self._tainted_by(name))

    def update_node(self, node: Node) -> None:
        """Add or update a node, marking it dirty only if a relevant field changed."""
        observed = self.nodes.get(node.name)
        if observed is None or observed.node.uid != node.uid:
            self.delete_node(node.name)
            observed = self.nodes[node.name] = ObservedNode(
                node=node, is_from_initial_sync=not self.has_synced
            )
            self._match(observed)
        elif not self._has_relevant_change(observed, node):
            observed.node = node
            return
        observed.node = node
        self._parse_registrations(observed)
        self.dirty_nodes.add(node.name)

    def delete_node(self, name: str) -> None:
        observed = self.nodes.pop(name, None)
        if observed is None:
            return
        self.dirty_nodes.discard(name)
        self.detach_node(observed)
        self._are_conflicts_stale |= len(observed.selected) > 1

    def _has_relevant_change(self, observed: ObservedNode, node: Node) -> bool:
        before = observed.node
        if node.labels != before.labels or annotated_profile(node) != annotated_profile(before):
            self._match(msgspec.structs.replace(observed, node=node), into=observed)
            return True
        return (
            node.taints != before.taints
            or (node.is_ready, node.ready_since) != (before.is_ready, before.ready_since)
            or self._annotation_values(node) != observed.annotation_values
        )

    def _annotation_values(self, node: Node) -> AnnotationValues:
        return tuple(
            value
            for kind in self._kinds
            if kind.is_on(node)
            for value in (kind.common_word, *kind.inputs(node))
        )

    def _parse_registrations(self, observed: ObservedNode) -> None:
        """Parse the node's registrations, unless they are unchanged."""
        values = self._annotation_values(observed.node)
        if values == observed.annotation_values and observed.annotation_values:
            return
        results = (
            (name, family.inventory(observed.node)) for name, family in self._families.items()
        )
        observed.annotation_values = values
        observed.registered = {name: result for name, result in results if result is not None}

    def _usable(self) -> dict[str, DeviceProfile]:
        return {
            name: cached.stored.profile
            for name, cached in self.profiles.items()
            if cached.stored.profile is not None and not cached.error
        }

    def _rematch(self, name: str) -> None:
        """Rematch all nodes against a changed or deleted profile."""
        profile = self._usable().get(name)
        for node_name, observed in self.nodes.items():
            was_selected = name in observed.selected
            is_selected = profile is not None and profile.matches(observed.node.labels)
            if was_selected != is_selected:
                others = {other for other in observed.selected if other != name}
                observed.selected = tuple(sorted({*others, name} if is_selected else others))
            if was_selected or is_selected or annotated_profile(observed.node) == name:
                self.dirty_nodes.add(node_name)
                self._are_conflicts_stale |= was_selected or len(observed.selected) > 1
        self.dirty_profiles.add(name)

    def _match(self, observed: ObservedNode, *, into: ObservedNode | None = None) -> None:
        selected = matching_names(self._usable(), observed.node)
        self._are_conflicts_stale |= max(len(selected), len(observed.selected)) > 1
        (into or observed).selected = selected

    def refresh_conflicts(self) -> None:
        """Recompute profile conflicts if they may have changed."""
        if not self._are_conflicts_stale:
            return
        self._are_conflicts_stale = False
        selected = {
            name: observed.selected
            for name, observed in self.nodes.items()
            if len(observed.selected) > 1
        }
        conflicts = find_conflicts(self._usable(), selected)
        changed = conflicts.keys() ^ self.conflicts.keys()
        self.conflicts = conflicts
        self.dirty_profiles.update(self.profiles.keys() & (conflicts.keys() | changed))
        for observed in self.nodes.values():
            if changed.intersection((*observed.selected, annotated_profile(observed.node))):
                self.dirty_nodes.add(observed.node.name)

    def profile_of(self, observed: ObservedNode) -> DeviceProfile | None:
        annotated = annotated_profile(observed.node)
        for name in (annotated,) if annotated else observed.selected:
            cached = self.profiles.get(name)
            if cached is not None and not cached.error and name not in self.conflicts:
                return cached.stored.profile
        return None

    def has_unusable_profile(self, node: Node) -> bool:
        """Return whether the profile that tainted the node exists but is unusable."""
        taint = managed_taint(node.taints)
        return any(
            quarantine_taint(name) == taint
            and (cached.error or name in self.conflicts or cached.stored.profile is None)
            for name, cached in self.profiles.items()
        )

    def _tainted_by(self, profile: str) -> set[str]:
        taint = quarantine_taint(profile)
        return {name for name, observed in self.nodes.items() if taint in observed.node.taints}

    def detach_node(self, observed: ObservedNode, profile: str | None = None) -> None:
        """Remove a node from the given profile, by default its current one."""
        cached = self.profiles.get(observed.profile if profile is None else profile)
        if cached is not None and observed.node.name in cached.nodes:
            cached.nodes.discard(observed.node.name)
            self.dirty_profiles.add(cached.stored.name)
