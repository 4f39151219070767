"""Resolves the devices of a node in a simulation request.

A registration on the node takes precedence over a device profile. Without either, the family is
unregistered. By default, device IDs, health and cordons are reset as for a new node, so otherwise
equal nodes share one inventory object.
"""

from collections.abc import Callable, Mapping, Sequence
from operator import attrgetter
from typing import Final

import msgspec

from springtide.engine.devices.family import DeviceFamily
from springtide.engine.devices.rejections import unregistered
from springtide.engine.simulation.cache import GenerationalCache
from springtide.engine.templates.device_profiles import (
    PROFILE_ANNOTATION,
    profile_inventory,
    profile_of,
)
from springtide.engine.templates.homogeneity import reset_devices
from springtide.model.device import Inventory
from springtide.model.device_profile import DeviceProfile
from springtide.model.node import Node
from springtide.model.rejection import Rejection

ANY_NODE: Final = "\ue000"
"""Placeholder for the node name in device IDs, so that equal nodes share devices."""
KINDS_MAX: Final = 4_096
"""Maximum number of cached inventories, ignoring IDs, health and cordons."""

FamilyInventories = tuple[tuple[str, Inventory | Rejection], ...]
"""Each family's inventory, or why it is unknown."""

DeviceAnnotations = tuple[tuple[str, str], ...]
"""The node annotations that determine its devices."""

RegistrationSplitter = Callable[[str], tuple[tuple[str, ...], tuple[str, ...]]]
"""Splits a registration into its text without device IDs, and those IDs."""

_STABLE: Final = attrgetter(
    "index",
    "slots",
    "memory_mib",
    "cores",
    "type",
    "numa",
    "mode",
    "mig_profiles",
    "network",
    "attributes",
)


class ResolvedInventory(msgspec.Struct, frozen=True, cache_hash=True):
    """A node's inventories. `ids` maps registered device IDs to template IDs."""

    found: FamilyInventories
    ids: tuple[tuple[str, str], ...] = ()


class _InventoryKind(msgspec.Struct, frozen=True):
    """The shared inventory and template IDs of registrations that differ only in IDs.

    `supply` is None if such registrations cannot share a result.
    """

    supply: ResolvedInventory | None = None
    own_ids: tuple[str, ...] = ()


class InventoryResolver:
    """Resolves and caches node inventories.

    Nodes outside `node_selector` have no devices, as in the extender. `keeps_dynamic` keeps IDs,
    health and cordons. `part` avoids parsing registrations that differ from a cached one only in
    IDs.
    """

    def __init__(
        self,
        families: Mapping[str, DeviceFamily],
        profiles: Sequence[DeviceProfile] = (),
        *,
        node_selector: Mapping[str, str] | None = None,
        keeps_dynamic: bool = False,
        part: RegistrationSplitter | None = None,
    ) -> None:
        self._families = families
        self._profiles = tuple(profiles)
        self._selector = dict(node_selector or {})
        self.keeps_dynamic = keeps_dynamic
        self._part = None if keeps_dynamic else part
        self._alike: GenerationalCache[object, _InventoryKind] = GenerationalCache(
            weight_max=KINDS_MAX
        )
        self._unregistered = {name: unregistered(name) for name in families}
        self._kinds: GenerationalCache[object, Inventory] = GenerationalCache(weight_max=KINDS_MAX)
        self._labels = frozenset(self._selector) | {
            each.key for profile in self._profiles for each in profile.selector.requirements
        }
        self._by_resource = {
            each.source: each
            for family in families.values()
            for each in family.registrations()
            if each.capacity
        }
        self._annotations = frozenset(
            {
                PROFILE_ANNOTATION,
                *(
                    name
                    for family in families.values()
                    for registration in family.registrations()
                    for name in registration.annotations
                ),
            }
        )

    @property
    def annotations(self) -> frozenset[str]:
        """Return the node annotation keys that affect the result."""
        return self._annotations

    @property
    def reads_labels(self) -> bool:
        """Return whether any node label affects the result."""
        return bool(self._labels)

    def labels(self, node: Node) -> tuple[str | None, ...]:
        """Return the values of the node labels that affect the result."""
        return tuple([node.labels.get(key) for key in self._labels])

    def own_inputs(self, node: Node) -> tuple[object, ...]:
        """Return what else affects the result: device capacity, and the name in derived IDs."""
        known = self._by_resource
        inputs = [(name, known[name].inputs(node)) for name, _ in node.capacity if name in known]
        return (node.name, *inputs) if inputs or self.keeps_dynamic else ()

    def supply(
        self, node: Node, texts: DeviceAnnotations, *, with_ids: bool = True
    ) -> ResolvedInventory:
        """Return a node's devices; `texts` has its device annotations.

        The ID mapping is needed only for nodes with pods.
        """
        if self._part is None or len(texts) != 1 or (node.capacity and self.own_inputs(node)):
            return self._read(node)
        name, text = texts[0]
        rest, ids = self._part(text)
        if len(set(ids)) != len(ids):
            return self._read(node)
        kind = self._kind(node, (name, rest, self.labels(node)), ids)
        if kind.supply is None:
            return self._read(node)
        if not with_ids:
            return kind.supply
        return ResolvedInventory(kind.supply.found, tuple(zip(ids, kind.own_ids, strict=True)))

    def _kind(self, node: Node, key: object, ids: tuple[str, ...]) -> _InventoryKind:
        cached = self._alike.get(key)
        if cached is None:
            read = self._read(node)
            # If IDs also occur elsewhere in the text, the registration is parsed every time.
            ids_match = tuple([registered for registered, _ in read.ids]) == ids
            own_ids = tuple([own for _, own in read.ids])
            cached = (
                _InventoryKind(ResolvedInventory(read.found), own_ids)
                if ids_match
                else _InventoryKind()
            )
            self._alike.put(key, cached, weight=1)
        return cached

    def _read(self, node: Node) -> ResolvedInventory:
        found: list[tuple[str, Inventory | Rejection]] = []
        ids: list[tuple[str, str]] = []
        is_selected = all(node.labels.get(key) == value for key, value in self._selector.items())
        for name, family in self._families.items():
            registered = family.inventory(node) if is_selected else None
            result = registered
            if isinstance(registered, Inventory):
                result = self._own(registered)
                ids += _renamings(registered, result)
            elif registered is None and is_selected:
                result = self._promised(name, node)
            found.append((name, result or self._unregistered[name]))
        return ResolvedInventory(tuple(found), tuple(ids))

    def _promised(self, family: str, node: Node) -> Inventory | Rejection | None:
        result = profile_inventory(family, profile_of(node, self._profiles))
        return self._as_new(result) if isinstance(result, Inventory) else result

    def _own(self, registered: Inventory) -> Inventory:
        return registered if self.keeps_dynamic else self._as_new(registered)

    def _as_new(self, inventory: Inventory) -> Inventory:
        key = inventory.family, *_stable(inventory)
        cached = self._kinds.get(key)
        if cached is None:
            created = Inventory(inventory.family, reset_devices(ANY_NODE, inventory))
            cached = self._kinds.put(key, created, weight=1)
        return cached


def _stable(inventory: Inventory) -> tuple[object, ...]:
    """Return a key for an inventory that ignores IDs, health and cordons."""
    devices = inventory.devices
    stable = tuple(map(_STABLE, devices))
    positions = {device.id: position for position, device in enumerate(devices)}
    if len(positions) == len(devices) and not any(device.links for device in devices):
        return (stable,)
    repeats = tuple(positions[device.id] for device in devices)
    links = tuple(
        tuple(
            sorted((positions[other], score) for other, score in device.links if other in positions)
        )
        for device in devices
    )
    return stable, repeats, links


def _renamings(registered: Inventory, own: Inventory) -> list[tuple[str, str]]:
    if registered is own:
        return []
    return [(one.id, other.id) for one, other in zip(registered.devices, own.devices, strict=True)]
