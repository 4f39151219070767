"""Cache of nodes with their device registrations, plugin health and locks.

A malformed or missing registration keeps the previous inventory; an empty device list removes it.
Without a previous inventory, the node rejects that family's pods until the registration is valid.
"""

from collections.abc import Mapping

import msgspec
from msgspec.structs import replace

from springtide.engine.devices.family import DeviceFamily, DeviceRegistration
from springtide.engine.extender.allocations import AllocationStore, BlockedFamilies
from springtide.engine.extender.plugin_health import PluginHealth, check_health, handshake_request
from springtide.engine.extender.settings import DeviceSchedulerSettings
from springtide.model.device import Device, Inventory
from springtide.model.node import Node
from springtide.model.rejection import Rejection

AnnotationValues = tuple[str | None, ...]


class CachedRegistration(msgspec.Struct):
    """The health and the last valid registration of one device kind on one node."""

    seen: PluginHealth = PluginHealth()
    texts: AnnotationValues = ()
    inventory: Inventory | None = None
    fault: str = ""
    parse_error: str = ""
    asked_s: float = float("-inf")


class CachedNode(msgspec.Struct):
    """One node as it was last seen. `locks` has its lock annotations at resource version `version`."""

    node: Node
    kinds: dict[str, CachedRegistration]
    locks: Mapping[str, str] = {}
    version: str = ""
    until_s: float | None = None
    inventories: Mapping[str, Inventory] = {}
    closed: BlockedFamilies = ()


class NodeCache:
    """All nodes. Inventory changes are forwarded to the `AllocationStore`."""

    def __init__(
        self,
        families: Mapping[str, DeviceFamily],
        settings: DeviceSchedulerSettings,
        holders: AllocationStore,
    ) -> None:
        self._kinds = [(each, kind) for each in families.values() for kind in each.registrations()]
        self._settings = settings
        self._holders = holders
        self._nodes: dict[str, CachedNode] = {}

    def __contains__(self, name: str) -> bool:
        return name in self._nodes

    def get(self, name: str) -> CachedNode | None:
        return self._nodes.get(name)

    def all(self) -> tuple[CachedNode, ...]:
        return tuple(self._nodes.values())

    def errors(self, name: str) -> list[str]:
        """Return why a node's current registrations cannot be parsed, even if older ones are in use."""
        return [
            cached.parse_error for cached in self._nodes[name].kinds.values() if cached.parse_error
        ]

    def see(self, node: Node, *, version: str, now_s: float) -> dict[str, str | None]:
        """Add or update a node, and return the annotations to write on it."""
        entry = self._nodes.get(node.name)
        if entry is None or entry.node.uid != node.uid:
            entry = self._nodes[node.name] = CachedNode(node=node, kinds={})
        entry.node = node
        if not _is_older(version, entry.version):
            entry.locks, entry.version = node.annotations, version
        return self.judge(entry, now_s=now_s)

    def forget(self, name: str) -> None:
        if self._nodes.pop(name, None) is not None:
            self._holders.unseat(name)

    def overdue(self, now_s: float) -> tuple[CachedNode, ...]:
        """Return the nodes whose handshake deadline has passed."""
        return tuple(
            entry
            for entry in self._nodes.values()
            if entry.until_s is not None and entry.until_s <= now_s
        )

    def judge(self, known: CachedNode, *, now_s: float) -> dict[str, str | None]:
        """Recheck a node's devices, and return the annotations to write on it."""
        patch: dict[str, str | None] = {}
        deadlines: list[float] = []
        for family, kind in self._kinds:
            health = self._check_health(known, family, kind, now_s=now_s)
            if health is None:
                continue
            needs_handshake, until_s = health
            if needs_handshake:
                patch[kind.handshake] = handshake_request(
                    now_s, offset_s=self._settings.utc_offset_s
                )
            if until_s is not None:
                deadlines.append(until_s)
        known.until_s = min(deadlines, default=None)
        self._settle(known)
        return patch

    def _check_health(
        self, entry: CachedNode, family: DeviceFamily, kind: DeviceRegistration, *, now_s: float
    ) -> tuple[bool, float | None] | None:
        """Check one device kind; return whether to request a handshake, and when to recheck."""
        cached = entry.kinds.get(kind.word)
        if cached is None:
            if not kind.is_on(entry.node):
                return None
            cached = entry.kinds[kind.word] = CachedRegistration()
        settings = self._settings
        health = check_health(
            kind,
            entry.node,
            cached.seen,
            now_s=now_s,
            timeout_s=settings.handshake_timeout_s,
            offset_s=settings.utc_offset_s,
        )
        cached.seen, cached.parse_error = health.seen, ""
        if health.seen.is_in and self._is_selected(entry.node):
            _read(cached, family, kind, entry.node)
        else:
            cached.texts, cached.inventory, cached.fault = (), None, ""
        if not health.seen.is_in:
            cached.asked_s = float("-inf")
        # Do not repeat a request that the informer may not have delivered yet.
        needs_handshake = health.asks and now_s - cached.asked_s >= settings.handshake_again_s
        if needs_handshake:
            cached.asked_s = now_s
        return needs_handshake, health.until_s

    def _is_selected(self, node: Node) -> bool:
        return all(
            node.labels.get(key) == value for key, value in self._settings.node_selector.items()
        )

    def _settle(self, entry: CachedNode) -> None:
        """Forward the node's inventories to the allocation store if they changed."""
        devices: dict[str, tuple[Device, ...]] = {}
        closed: list[tuple[str, str]] = []
        for family, kind in self._kinds:
            if cached := entry.kinds.get(kind.word):
                if cached.inventory is not None:
                    devices[family.name] = devices.get(family.name, ()) + cached.inventory.devices
                if cached.fault:
                    closed.append((family.name, cached.fault))
        inventories = {name: Inventory(name, each) for name, each in devices.items() if each}
        if inventories != entry.inventories or tuple(closed) != entry.closed:
            entry.inventories, entry.closed = inventories, tuple(closed)
            self._holders.seat(entry.node, inventories, entry.closed)


def _read(
    cached: CachedRegistration, family: DeviceFamily, kind: DeviceRegistration, node: Node
) -> None:
    """Parse a registration, unless its inputs are unchanged."""
    texts = kind.inputs(node)
    if texts == cached.texts:
        return
    if kind.allows_empty and not kind.handshake:
        # A valid registration is the only sign that this device plugin is alive.
        cached.texts, cached.inventory = (), None
    pairs = zip(kind.annotations, texts, strict=False)
    own = {name: text for name, text in pairs if text is not None}
    result = family.inventory(replace(node, annotations=own))
    if isinstance(result, Rejection):
        cached.parse_error = result.text
    if isinstance(result, Inventory):
        cached.texts, cached.inventory, cached.fault = texts, result, ""
    elif result is not None and cached.inventory is None:
        cached.fault = result.text
    elif result is None:
        cached.fault = ""
        # As in HAMi, an empty list is treated as an error for kubelet-counted devices.
        if kind.is_on(node) and kind.allows_empty and not kind.is_counted:
            cached.texts, cached.inventory = texts, None


def _is_older(version: str, entry: str) -> bool:
    """Return whether a resource version is older than the cached one."""
    return version.isdecimal() and entry.isdecimal() and int(version) < int(entry)
