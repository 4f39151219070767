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

PARTS: Final = (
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
        kinds: Sequence[RecordedFamily],
        state: State,
        *,
        flags: Json,
        report: ScenarioReport,
        expect: Expect,
    ) -> None:
        self.raw: dict[str, dict[str, Any]] = {}
        self._kinds = kinds
        self._state = state
        self._flags = flags
        self._report = report
        self._expect = expect
        self._parts = DecodeCache()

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
        before = [fingerprint(node, kind) for kind in self._kinds]
        for part, home in PARTS:
            target = node[home].setdefault(part, {})
            for key, value in step.get(part, {}).items():
                if value is None:
                    target.pop(key, None)
                else:
                    target[key] = value
        if [fingerprint(node, kind) for kind in self._kinds] != before or self._is_reported(step):
            return {step["node"]}
        if any(kind.at_once in step.get("annotations", {}) for kind in self._kinds):
            self._report.skipped["cordon at once"] += 1
        return set()

    def _is_reported(self, step: Json) -> bool:
        notes = step.get("annotations", {})
        return any(
            "Reported" in (notes.get(key) or "")
            for kind in self._kinds
            if kind.is_reread_on_report
            for key in kind.handshakes
        )

    # Reading

    def templates(
        self, nodes: Sequence[Json]
    ) -> Iterator[tuple[str, RecordedFamily, Inventory | Rejection]]:
        """Yield what each of these node objects registers, family by family."""
        for node in nodes:
            for kind in self._kinds:
                answer = kind.family.inventory(self.read(node))
                if answer is not None:
                    yield node["metadata"]["name"], kind, answer

    def register(self, devices: Json, *, refreshed: set[str]) -> None:
        """Take over which nodes HAMi holds, and check that we read the same of them."""
        for name in self.raw:
            node = self.read(self.raw[name])
            for kind in self._kinds:
                self._register(node, kind, devices.get(name, {}), is_refreshed=name in refreshed)
        self._state.sync_nodes()

    def _register(
        self, node: Node, kind: RecordedFamily, held: Json, *, is_refreshed: bool
    ) -> None:
        name = node.name
        missing = _read(kind, node, [word for word in kind.registers if word not in held])
        if isinstance(missing, Inventory) and not self._is_live_matter(name, kind):
            self._expect(f"registration of {name}", None, recorded_form(missing))
        words = [word for word in kind.registers if word in held]
        registered = self._state.registered.setdefault(name, {})
        if words:
            recorded = recorded_devices(held, kind)
            read = _read(kind, node, words)
            self._take(name, kind, (recorded, read), is_refreshed=is_refreshed)
        else:
            registered.pop(kind.family.name, None)
        if not registered:
            del self._state.registered[name]

    def _take(
        self,
        name: str,
        kind: RecordedFamily,
        answers: tuple[object, Inventory | Rejection | None],
        *,
        is_refreshed: bool,
    ) -> None:
        """Take what HAMi has read and what we read; ours stands if they are the same."""
        recorded, read = answers
        known = self._state.registered[name].get(kind.family.name)
        is_known = known is not None and recorded_form(known) == recorded
        if is_known and not is_refreshed:
            return
        if isinstance(read, Inventory) and recorded_form(read) == recorded:
            self._state.registered[name][kind.family.name] = read
        elif is_known:
            self._report.skipped["register loop"] += 1
        else:
            ours = recorded_form(read) if isinstance(read, Inventory) else read
            self._expect(f"registration of {name}", recorded, ours)

    def _is_live_matter(self, name: str, kind: RecordedFamily) -> bool:
        """Return whether labels, handshakes or counts decide about registration."""
        node = self.raw[name]
        allocatable = node["status"].get("allocatable", {})
        return bool(
            self._flags.get("nodeLabelSelector")
            or not node["metadata"].get("annotations", {}).keys().isdisjoint(kind.handshakes)
            or all(allocatable.get(name, "0") == "0" for _, name in kind.registers.values())
        )

    def read(self, node: Json) -> Node:
        """Return a node object as a node."""
        return to_node(msgspec.json.decode(json.dumps(node), type=schema.Node), self._parts)


def _read(kind: RecordedFamily, node: Node, words: Sequence[str]) -> Inventory | Rejection | None:
    """Return what the node registers under these words."""
    if not words:
        return None
    others = {key for word, (key, _) in kind.registers.items() if word not in words}
    notes: Mapping[str, str] = {
        key: value for key, value in node.annotations.items() if key not in others
    }
    return kind.family.inventory(structs.replace(node, annotations=notes))
