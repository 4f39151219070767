"""Cache of nodes with their device registrations, plugin health and locks.

A malformed or missing registration keeps the previous inventory; an empty device list or an
unsupported mode removes it.
Without a previous inventory, the node rejects that family's pods until the registration is valid.
A node that advertises devices and shows no sign of HAMi has a stock device plugin.
"""

from collections import Counter
from collections.abc import Mapping
from operator import itemgetter
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.engine.devices.family import DeviceFamily, DeviceRegistration
from springtide.engine.devices.handshake import missing_slots
from springtide.engine.devices.rejections import is_unsupported_mode
from springtide.engine.devices.stock_plugins import hami_annotations
from springtide.engine.extender.allocations import AllocationStore, BlockedFamilies
from springtide.engine.extender.plugin_health import PluginHealth, check_health, handshake_request
from springtide.engine.extender.settings import DeviceSchedulerSettings
from springtide.model.device import Device, Inventory
from springtide.model.node import Node
from springtide.model.rejection import Rejection
from springtide.model.resources import Resources

AnnotationValues = tuple[str | None, ...]

MISCOUNT_PENALTY_S: Final = 3600.0
"""As a bind delay, this ranks a node that may have a failed card after slow ones, before hung ones."""


class CachedRegistration(msgspec.Struct):
    """The health and the last valid registration of one device kind on one node."""

    health: PluginHealth = PluginHealth()
    texts: AnnotationValues = ()
    inventory: Inventory | None = None
    error: str = ""
    parse_error: str = ""
    requested_s: float = float("-inf")


class CachedNode(msgspec.Struct):
    """One node as it was last seen. `locks` has its lock annotations at resource version `version`."""

    node: Node
    kinds: dict[str, CachedRegistration]
    locks: Mapping[str, str] = {}
    version: str = ""
    until_s: float | None = None
    inventories: Mapping[str, Inventory] = {}
    blocked: BlockedFamilies = ()
    allocatable: Resources = ()
    """The kubelet's counts of the devices that pods may use."""


class NodeCache:
    """All nodes. Inventory changes are forwarded to the `AllocationStore`."""

    def __init__(
        self,
        families: Mapping[str, DeviceFamily],
        settings: DeviceSchedulerSettings,
        allocations: AllocationStore,
    ) -> None:
        self._kinds = [
            (family, kind) for family in families.values() for kind in family.registrations()
        ]
        self._kind_by_resource = {
            name: (family.name, kind)
            for family, kind in self._kinds
            for name in (kind.count, *kind.capacity)
        }
        self._settings = settings
        self._allocations = allocations
        self._nodes: dict[str, CachedNode] = {}
        self._plugin_by_uid: dict[str, tuple[str, str]] = {}
        self._plugins: Counter[tuple[str, str]] = Counter()
        self._stock: set[str] = set()
        self.miscounted: dict[str, float] = {}
        """The nodes whose kubelet counts fewer slots than are registered, with their penalty."""

    def __contains__(self, name: str) -> bool:
        return name in self._nodes

    def get(self, name: str) -> CachedNode | None:
        return self._nodes.get(name)

    def all(self) -> tuple[CachedNode, ...]:
        return tuple(self._nodes.values())

    def has_stock_nodes(self) -> bool:
        return bool(self._stock)

    def runs_hami(self, name: str, resource: str) -> bool:
        """Return whether a node is known, and shows that HAMi's plugin serves this count there."""
        entry = self._nodes.get(name)
        if entry is None:
            return False
        family, kind = self._kind_by_resource[resource]
        return bool(hami_annotations(kind, entry.node)) or (name, family) in self._plugins

    def set_plugin(self, uid: str, node: str, family: str) -> None:
        """Record that a pod is a node's HAMi device plugin of this family, or is none with ''."""
        before = self._plugin_by_uid.get(uid)
        if family and before is None:
            self._plugin_by_uid[uid] = node, family
            self._plugins[node, family] += 1
        elif before is not None and not family:
            node = self._plugin_by_uid.pop(uid)[0]
            self._plugins -= Counter((before,))
        else:
            return
        if node in self._nodes:
            self._sync_inventories(self._nodes[node])

    def errors(self, name: str) -> list[str]:
        """Return why a node's current registrations cannot be parsed, even if older ones are in use."""
        return [
            cached.parse_error for cached in self._nodes[name].kinds.values() if cached.parse_error
        ]

    def update(self, node: Node, *, version: str, now_s: float) -> dict[str, str | None]:
        """Add or update a node, and return the annotations to write on it."""
        entry = self._nodes.get(node.name)
        if entry is None or entry.node.uid != node.uid:
            entry = self._nodes[node.name] = CachedNode(node=node, kinds={})
        entry.node = node
        if not _is_older(version, entry.version):
            entry.locks, entry.version = node.annotations, version
        return self.recheck(entry, now_s=now_s)

    def forget(self, name: str) -> None:
        self._stock.discard(name)
        self.miscounted.pop(name, None)
        if self._nodes.pop(name, None) is not None:
            self._allocations.remove_node(name)

    def overdue(self, now_s: float) -> tuple[CachedNode, ...]:
        """Return the nodes whose handshake deadline has passed."""
        return tuple(
            entry
            for entry in self._nodes.values()
            if entry.until_s is not None and entry.until_s <= now_s
        )

    def recheck(self, entry: CachedNode, *, now_s: float) -> dict[str, str | None]:
        """Recheck a node's devices, and return the annotations to write on it."""
        patch: dict[str, str | None] = {}
        deadlines: list[float] = []
        for family, kind in self._kinds:
            result = self._check_health(entry, family, kind, now_s=now_s)
            if result is None:
                continue
            needs_handshake, until_s = result
            if needs_handshake:
                patch[kind.handshake] = handshake_request(
                    now_s, offset_s=self._settings.utc_offset_s
                )
            if until_s is not None:
                deadlines.append(until_s)
        entry.until_s = min(deadlines, default=None)
        self._sync_inventories(entry)
        return patch

    def _check_health(
        self, entry: CachedNode, family: DeviceFamily, kind: DeviceRegistration, *, now_s: float
    ) -> tuple[bool, float | None] | None:
        """Check one device kind; return whether to request a handshake, and when to recheck."""
        cached = entry.kinds.get(kind.common_word)
        if cached is None:
            if not kind.is_on(entry.node):
                return None
            cached = entry.kinds[kind.common_word] = CachedRegistration()
        settings = self._settings
        result = check_health(
            kind,
            entry.node,
            cached.health,
            now_s=now_s,
            timeout_s=settings.handshake_timeout_s,
            offset_s=settings.utc_offset_s,
        )
        cached.health, cached.parse_error = result.health, ""
        if result.health.is_available and self._is_selected(entry.node):
            _read(cached, family, kind, entry.node)
        else:
            cached.texts, cached.inventory, cached.error = (), None, ""
        if not result.health.is_available:
            cached.requested_s = float("-inf")
        # Do not repeat a request that the informer may not have delivered yet.
        needs_handshake = (
            result.needs_handshake and now_s - cached.requested_s >= settings.handshake_again_s
        )
        if needs_handshake:
            cached.requested_s = now_s
        return needs_handshake, result.until_s

    def _is_selected(self, node: Node) -> bool:
        return all(
            node.labels.get(key) == value for key, value in self._settings.node_selector.items()
        )

    def _sync_inventories(self, entry: CachedNode) -> None:
        """Forward the node's inventories and counts to the allocation store if they changed."""
        devices: dict[str, tuple[Device, ...]] = {}
        blocked: list[tuple[str, str]] = []
        for family, kind in self._kinds:
            if cached := entry.kinds.get(kind.common_word):
                if cached.inventory is not None:
                    devices[family.name] = devices.get(family.name, ()) + cached.inventory.devices
                if cached.error:
                    blocked.append((family.name, cached.error))
        inventories = {name: Inventory(name, items) for name, items in devices.items() if items}
        state = inventories, tuple(blocked), self._usable_counts(entry, inventories)
        if state != (entry.inventories, entry.blocked, entry.allocatable):
            entry.inventories, entry.blocked, entry.allocatable = state
            node = entry.node
            others = (pair for pair in node.allocatable if pair[0] not in self._kind_by_resource)
            usable = replace(
                node, allocatable=tuple(sorted((*others, *entry.allocatable), key=itemgetter(0)))
            )
            is_stock = node.name in self._stock
            self._allocations.set_node(usable, inventories, entry.blocked, is_stock=is_stock)
            self.miscounted.pop(node.name, None)
            if any(
                missing_slots(kind, node, inventories[family.name])
                for family, kind in self._kinds
                if family.name in inventories
            ):
                self.miscounted[node.name] = MISCOUNT_PENALTY_S

    def _usable_counts(self, entry: CachedNode, inventories: Mapping[str, Inventory]) -> Resources:
        """Return the allocatable resources of registered devices and of stock device plugins."""
        node, counts = entry.node, []
        self._stock.discard(node.name)
        for name, quantity in node.allocatable:
            if name not in self._kind_by_resource or not quantity.nano:
                continue
            family, kind = self._kind_by_resource[name]
            if family in inventories:
                counts.append((name, quantity))
            elif kind.has_stock_plugin and not self.runs_hami(node.name, name):
                counts.append((name, quantity))
                self._stock.add(node.name)
        return tuple(counts)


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
    annotations = {name: text for name, text in pairs if text is not None}
    result = family.inventory(replace(node, annotations=annotations))
    if isinstance(result, Rejection):
        cached.parse_error = result.text
        if is_unsupported_mode(result):
            cached.texts, cached.inventory = (), None
    if isinstance(result, Inventory):
        cached.texts, cached.inventory, cached.error = texts, result, ""
    elif result is not None and cached.inventory is None:
        cached.error = result.text
    elif result is None:
        cached.error = ""
        # As in HAMi, an empty list is treated as an error for kubelet-counted devices.
        if kind.is_on(node) and kind.allows_empty and not kind.is_counted:
            cached.texts, cached.inventory = texts, None


def _is_older(version: str, cached: str) -> bool:
    """Return whether a resource version is older than the cached one."""
    return version.isdecimal() and cached.isdecimal() and int(version) < int(cached)
