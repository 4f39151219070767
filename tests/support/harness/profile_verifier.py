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
TURNS_MAX: Final = 10


def cards(count: int = 2, **fields: Any) -> tuple[Device, ...]:
    """Return cards that match the test profile by default."""
    return tuple(
        replace(card(f"GPU-{each}"), index=each, **{"mode": "hami-core", **fields})
        for each in range(count)
    )


def a_node(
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
    notes = {**(annotations or {}), **({REGISTRATION: text} if text else {})}
    made = node(
        name,
        cards=cards() if devices is None and not text else devices or (),
        labels=POOL if labels is None else labels,
        annotations=notes,
        taints=taints,
        is_ready=is_ready,
    )
    return replace(made, uid=f"uid-{name}", ready_since=READY if is_ready else "")


class ProfileCluster:
    """API server state. Commands run immediately and come back as informer events."""

    def __init__(self) -> None:
        self.nodes: dict[str, Node] = {}
        self.profiles: dict[str, Document] = {}
        self.generations: dict[str, int] = {}
        self.told: list[TellNode] = []
        self.machine = self.another()

    def another(self) -> ProfileVerifier:
        """Return a new leading verifier, synced with the current objects."""
        machine = ProfileVerifier(build_families(None, PlacementPolicies()))
        for each in self.profiles.values():
            machine.roster.profile_seen(as_stored(each, generation=self._generation(each)))
        for node_seen in self.nodes.values():
            machine.roster.node_seen(node_seen)
        machine.lead(is_leading=True)
        return machine

    def put(self, *nodes: Node) -> None:
        """Add or update nodes."""
        for each in nodes:
            self.nodes[each.name] = each
            self.machine.roster.node_seen(each)

    def drop(self, name: str) -> None:
        """Delete a node."""
        del self.nodes[name]
        self.machine.roster.node_gone(name)

    def promise(self, name: str = "a10", **spec: Any) -> None:
        """Create or update a profile."""
        made = document(name, **spec)
        before = self.profiles.get(name)
        if before is not None and "status" in before:
            made["status"] = before["status"]
        self.generations[name] = self.generations.get(name, 0) + 1
        self.profiles[name] = made
        self.show(name)

    def withdraw(self, name: str = "a10") -> None:
        """Delete a profile."""
        del self.profiles[name]
        self.machine.roster.profile_gone(name)

    def settle(self, *, now_s: float = NOW_S) -> ProfileCommands:
        """Advance time until the verifier is idle, and return its commands."""
        asked: list[ProfileCommand] = []
        for turn in range(TURNS_MAX):
            commands = self.machine.tick(now_s=now_s + turn * 10)
            if not commands and turn:
                return tuple(asked)
            for each in commands:
                self.perform(each)
            asked += commands
        raise AssertionError(f"it never comes to rest: {asked}")

    def status(self, name: str = "a10") -> ProfileStatus:
        return as_stored(self.profiles[name], generation=self.generations[name]).status

    def said(self, name: str = "a10") -> dict[str, tuple[str, str]]:
        """Return the conditions of a profile: status and reason by type."""
        return {each.type: (each.status, each.reason) for each in self.status(name).conditions}

    def tainted(self) -> list[str]:
        """Return the nodes that have any taint."""
        return sorted(name for name, each in self.nodes.items() if each.taints)

    def events(self) -> list[tuple[str, str]]:
        """Return the node and reason of each event."""
        return [(each.node, each.reason.value) for each in self.told]

    def perform(self, command: ProfileCommand) -> None:
        match command:
            case Quarantine(node=name, taint=taint):
                self.put(replace(self.nodes[name], taints=(*self.nodes[name].taints, taint)))
            case Release(node=name, taint=taint):
                left = tuple(each for each in self.nodes[name].taints if each != taint)
                self.put(replace(self.nodes[name], taints=left))
            case TellNode():
                self.told.append(command)
            case WriteStatus(profile=name, status=status):
                merged = {k: v for k, v in status_object(status).items() if v is not None}
                self.profiles[name]["status"] = msgspec.json.decode(msgspec.json.encode(merged))
                self.show(name)

    def show(self, name: str) -> None:
        """Deliver an informer event for a profile."""
        made = self.profiles[name]
        self.machine.roster.profile_seen(as_stored(made, generation=self._generation(made)))

    def _generation(self, made: Document) -> int:
        return self.generations[made["metadata"]["name"]]
