"""An in-memory cluster around the device profile verifier."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from springtide.base.taints import Taint
from springtide.engine.profiles.commands import (
    ProfileCommand,
    ProfileCommands,
    Quarantine,
    Release,
    TellNode,
    WriteStatus,
)
from springtide.engine.profiles.verification import ProfileVerifier
from springtide.model.device import Device
from springtide.model.device_profile import ProfileStatus
from springtide.model.node import Node
from springtide.state.registry import PlacementPolicies, build_families
from springtide.wire.config.profile_encoder import status_object
from tests.support.builders.profiles import POOL, Document, as_stored, document
from tests.support.builders.records import REGISTRATION, card, node

READY: Final = "2026-11-30T08:00:00Z"
READY_S: Final = 1_796_025_600.0
NOW_S: Final = READY_S + 60
TICKS_MAX: Final = 10


def cards(count: int = 2, **fields: Any) -> tuple[Device, ...]:
    """Return cards that match the test profile by default."""
    return tuple(
        replace(card(f"GPU-{index}"), index=index, **{"mode": "hami-core", **fields})
        for index in range(count)
    )


def ready_node(
    name: str = "n1",
    devices: Sequence[Device] | None = None,
    *,
    text: str = "",
    labels: Mapping[str, str] | None = None,
    annotations: Mapping[str, str] | None = None,
    taints: Sequence[Taint] = (),
    is_ready: bool = True,
) -> Node:
    """Return a node that has been ready for a minute, by default with two cards."""
    all_annotations = {**(annotations or {}), **({REGISTRATION: text} if text else {})}
    base = node(
        name,
        cards=cards() if devices is None and not text else devices or (),
        labels=POOL if labels is None else labels,
        annotations=all_annotations,
        taints=taints,
        is_ready=is_ready,
    )
    return replace(base, uid=f"uid-{name}", ready_since=READY if is_ready else "")


class ProfileCluster:
    """API server state. Commands run immediately and come back as informer events."""

    def __init__(self) -> None:
        self.nodes: dict[str, Node] = {}
        self.profiles: dict[str, Document] = {}
        self.generations: dict[str, int] = {}
        self.node_events: list[TellNode] = []
        self.verifier = self.new_verifier()

    def new_verifier(self) -> ProfileVerifier:
        """Return a new leading verifier, synced with the current objects."""
        verifier = ProfileVerifier(build_families(None, PlacementPolicies()))
        for profile in self.profiles.values():
            verifier.cache.update_profile(as_stored(profile, generation=self._generation(profile)))
        for existing in self.nodes.values():
            verifier.cache.update_node(existing)
        verifier.set_leading(is_leading=True)
        return verifier

    def put(self, *nodes: Node) -> None:
        """Add or update nodes."""
        for updated in nodes:
            self.nodes[updated.name] = updated
            self.verifier.cache.update_node(updated)

    def delete_node(self, name: str) -> None:
        """Delete a node."""
        del self.nodes[name]
        self.verifier.cache.delete_node(name)

    def put_profile(self, name: str = "a10", **spec: Any) -> None:
        """Create or update a profile."""
        profile = document(name, **spec)
        before = self.profiles.get(name)
        if before is not None and "status" in before:
            profile["status"] = before["status"]
        self.generations[name] = self.generations.get(name, 0) + 1
        self.profiles[name] = profile
        self.notify_profile(name)

    def delete_profile(self, name: str = "a10") -> None:
        """Delete a profile."""
        del self.profiles[name]
        self.verifier.cache.delete_profile(name)

    def settle(self, *, now_s: float = NOW_S) -> ProfileCommands:
        """Advance time until the verifier is idle, and return its commands."""
        issued: list[ProfileCommand] = []
        for tick in range(TICKS_MAX):
            commands = self.verifier.tick(now_s=now_s + tick * 10)
            if not commands and tick:
                return tuple(issued)
            for command in commands:
                self.execute(command)
            issued += commands
        raise AssertionError(f"it never comes to rest: {issued}")

    def status(self, name: str = "a10") -> ProfileStatus:
        return as_stored(self.profiles[name], generation=self.generations[name]).status

    def conditions(self, name: str = "a10") -> dict[str, tuple[str, str]]:
        """Return the conditions of a profile: status and reason by type."""
        return {
            condition.type: (condition.status, condition.reason)
            for condition in self.status(name).conditions
        }

    def tainted(self) -> list[str]:
        """Return the nodes that have any taint."""
        return sorted(name for name, existing in self.nodes.items() if existing.taints)

    def events(self) -> list[tuple[str, str]]:
        """Return the node and reason of each event."""
        return [(event.node, event.reason.value) for event in self.node_events]

    def execute(self, command: ProfileCommand) -> None:
        match command:
            case Quarantine(node=name, taint=taint):
                self.put(replace(self.nodes[name], taints=(*self.nodes[name].taints, taint)))
            case Release(node=name, taint=taint):
                remaining = tuple(other for other in self.nodes[name].taints if other != taint)
                self.put(replace(self.nodes[name], taints=remaining))
            case TellNode():
                self.node_events.append(command)
            case WriteStatus(profile=name, status=status):
                merged = {k: v for k, v in status_object(status).items() if v is not None}
                self.profiles[name]["status"] = msgspec.json.decode(msgspec.json.encode(merged))
                self.notify_profile(name)

    def notify_profile(self, name: str) -> None:
        """Deliver an informer event for a profile."""
        profile = self.profiles[name]
        self.verifier.cache.update_profile(as_stored(profile, generation=self._generation(profile)))

    def _generation(self, profile: Document) -> int:
        return self.generations[profile["metadata"]["name"]]
