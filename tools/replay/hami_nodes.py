"""The nodes of a replayed scenario and their registrations.

The recording determines when HAMi reads a node; we must decode the same devices.
"""

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final

import msgspec
from msgspec import structs

from springtide.model.device import Inventory
from springtide.model.node import Node
from springtide.model.rejection import Rejection
from springtide.wire.k8s import schema
from springtide.wire.k8s.decode_cache import DecodeCache
from springtide.wire.k8s.nodes import to_node
from tools.replay.hami_families import Json, RecordedFamily
from tools.replay.hami_format import fingerprint, recorded_devices, recorded_form
from tools.replay.hami_report import ScenarioReport
from tools.replay.hami_state import State

Expect = Callable[[str, object, object], None]

NODE_FIELDS: Final = (
    ("annotations", "metadata"),
    ("labels", "metadata"),
    ("capacity", "status"),
    ("allocatable", "status"),
)
"""Node fields that a step can change, with their paths."""


class Nodes:
    """The nodes of one scenario."""

    def __init__(
        self,
        families: Sequence[RecordedFamily],
        state: State,
        *,
        flags: Json,
        report: ScenarioReport,
        expect: Expect,
    ) -> None:
        self.raw: dict[str, dict[str, Any]] = {}
        self._families = families
        self._state = state
        self._flags = flags
        self._report = report
        self._expect = expect
        self._cache = DecodeCache()

    def add(self, node: Json) -> str:
        """Take a node and return its name."""
        name: str = node["metadata"]["name"]
        self.raw[name] = json.loads(json.dumps(node))
        return name

    def step(self, step: Json, outcome: Json) -> None:
        """Perform a step that changes a node, or none, and read what HAMi reads then."""
        refreshed: set[str] = set()
        match step["do"]:
            case "addNode":
                refreshed = {self.add(step["node"])}
            case "deleteNode":
                del self.raw[step["node"]]
                self._state.registered.pop(step["node"], None)
            case "updateNode":
                refreshed = self._update(step)
            case _:
                pass
        self.register(outcome["devices"], refreshed=refreshed)

    def _update(self, step: Json) -> set[str]:
        node = self.raw[step["node"]]
        before = [fingerprint(node, family) for family in self._families]
        for field, parent in NODE_FIELDS:
            target = node[parent].setdefault(field, {})
            for key, value in step.get(field, {}).items():
                if value is None:
                    target.pop(key, None)
                else:
                    target[key] = value
        if [fingerprint(node, family) for family in self._families] != before or self._is_reported(
            step
        ):
            return {step["node"]}
        if any(
            family.immediate_annotation in step.get("annotations", {}) for family in self._families
        ):
            self._report.skipped["cordon at once"] += 1
        return set()

    def _is_reported(self, step: Json) -> bool:
        annotations = step.get("annotations", {})
        return any(
            "Reported" in (annotations.get(key) or "")
            for family in self._families
            if family.is_reread_on_report
            for key in family.handshakes
        )

    # Reading

    def templates(
        self, nodes: Sequence[Json]
    ) -> Iterator[tuple[str, RecordedFamily, Inventory | Rejection]]:
        """Yield what each of these node objects registers, family by family."""
        for node in nodes:
            for family in self._families:
                inventory = family.family.inventory(self.decode(node))
                if inventory is not None:
                    yield node["metadata"]["name"], family, inventory

    def register(self, devices: Json, *, refreshed: set[str]) -> None:
        """Take over which nodes HAMi holds, and check that we read the same of them."""
        for name in self.raw:
            node = self.decode(self.raw[name])
            for family in self._families:
                self._register(node, family, devices.get(name, {}), is_refreshed=name in refreshed)
        self._state.sync_nodes()

    def _register(
        self, node: Node, family: RecordedFamily, by_type: Json, *, is_refreshed: bool
    ) -> None:
        name = node.name
        missing = _read_inventory(
            family,
            node,
            [device_type for device_type in family.registers if device_type not in by_type],
        )
        if isinstance(missing, Inventory) and not self._needs_live_replay(name, family):
            self._expect(f"registration of {name}", None, recorded_form(missing))
        device_types = [device_type for device_type in family.registers if device_type in by_type]
        registered = self._state.registered.setdefault(name, {})
        if device_types:
            recorded = recorded_devices(by_type, family)
            decoded = _read_inventory(family, node, device_types)
            self._compare_and_store(name, family, (recorded, decoded), is_refreshed=is_refreshed)
        else:
            registered.pop(family.family.name, None)
        if not registered:
            del self._state.registered[name]

    def _compare_and_store(
        self,
        name: str,
        family: RecordedFamily,
        pair: tuple[object, Inventory | Rejection | None],
        *,
        is_refreshed: bool,
    ) -> None:
        """Store our inventory if it equals the one that HAMi recorded."""
        recorded, decoded = pair
        current = self._state.registered[name].get(family.family.name)
        is_unchanged = current is not None and recorded_form(current) == recorded
        if is_unchanged and not is_refreshed:
            return
        if isinstance(decoded, Inventory) and recorded_form(decoded) == recorded:
            self._state.registered[name][family.family.name] = decoded
        elif is_unchanged:
            self._report.skipped["register loop"] += 1
        else:
            actual = recorded_form(decoded) if isinstance(decoded, Inventory) else decoded
            self._expect(f"registration of {name}", recorded, actual)

    def _needs_live_replay(self, name: str, family: RecordedFamily) -> bool:
        """Return whether labels, handshakes or counts decide about registration."""
        node = self.raw[name]
        allocatable = node["status"].get("allocatable", {})
        return bool(
            self._flags.get("nodeLabelSelector")
            or not node["metadata"].get("annotations", {}).keys().isdisjoint(family.handshakes)
            or all(allocatable.get(name, "0") == "0" for _, name in family.registers.values())
        )

    def decode(self, node: Json) -> Node:
        """Decode a Node object."""
        return to_node(msgspec.json.decode(json.dumps(node), type=schema.Node), self._cache)


def _read_inventory(
    family: RecordedFamily, node: Node, device_types: Sequence[str]
) -> Inventory | Rejection | None:
    """Return the inventory that the node registers for these device types."""
    if not device_types:
        return None
    others = {
        key for device_type, (key, _) in family.registers.items() if device_type not in device_types
    }
    annotations: Mapping[str, str] = {
        key: value for key, value in node.annotations.items() if key not in others
    }
    return family.family.inventory(structs.replace(node, annotations=annotations))
