"""Resolves the devices of a node in a simulation request.

A registration on the node takes precedence over a device profile. Without either, the family is
unregistered. By default, device IDs, health and cordons are reset as for a new node, so otherwise
equal nodes share one inventory object.
"""

from collections.abc import Callable, Mapping, Sequence
from operator import attrgetter
from typing import Final

import msgspec

from springtide.base.records import fields_except
from springtide.engine.devices.family import DeviceFamily
from springtide.engine.devices.rejections import unregistered
from springtide.engine.simulation.cache import GenerationalCache
from springtide.engine.templates.device_profiles import (
    PROFILE_ANNOTATION,
    profile_inventory,
    profile_of,
)
from springtide.engine.templates.homogeneity import reset_devices
from springtide.model.device import Device, Inventory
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
    *fields_except(Device, "id", "links", "is_healthy", "is_cordoned", "status")
)


class ResolvedInventory(msgspec.Struct, frozen=True, cache_hash=True):
    """A node's inventories. `ids` maps registered device IDs to template IDs."""

    by_family: FamilyInventories
    ids: tuple[tuple[str, str], ...] = ()


class _InventoryKind(msgspec.Struct, frozen=True):
    """The shared inventory and template IDs of registrations that differ only in IDs.

    `resolved` is None if such registrations cannot share a result.
    """

    resolved: ResolvedInventory | None = None
    template_ids: tuple[str, ...] = ()


class InventoryResolver:
    """Resolves and caches node inventories.

    Nodes outside `node_selector` have no devices, as in the extender. `keeps_dynamic` keeps IDs,
    health and cordons. `splitter` avoids parsing registrations that differ from a cached one only
    in IDs.
    """

    def __init__(
        self,
        families: Mapping[str, DeviceFamily],
        profiles: Sequence[DeviceProfile] = (),
        *,
        node_selector: Mapping[str, str] | None = None,
        keeps_dynamic: bool = False,
        splitter: RegistrationSplitter | None = None,
    ) -> None:
        self._families = families
        self._profiles = tuple(profiles)
        self._selector = dict(node_selector or {})
        self.keeps_dynamic = keeps_dynamic
        self._splitter = None if keeps_dynamic else splitter
        self._by_registration: GenerationalCache[object, _InventoryKind] = GenerationalCache(
            weight_max=KINDS_MAX
        )
        self._unregistered = {name: unregistered(name) for name in families}
        self._kinds: GenerationalCache[object, Inventory] = GenerationalCache(weight_max=KINDS_MAX)
        self._labels = frozenset(self._selector) | {
            term.key for profile in self._profiles for term in profile.selector.requirements
        }
        self._by_resource = {
            registration.source: registration
            for family in families.values()
            for registration in family.registrations()
            if registration.capacity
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

    def is_selected(self, node: Node) -> bool:
        return all(node.labels.get(key) == value for key, value in self._selector.items())

    def labels(self, node: Node) -> tuple[str | None, ...]:
        """Return the values of the node labels that affect the result."""
        return tuple([node.labels.get(key) for key in self._labels])

    def extra_inputs(self, node: Node) -> tuple[object, ...]:
        """Return what else affects the result: device capacity, and the name in derived IDs."""
        sources = self._by_resource
        inputs = [
            (name, sources[name].inputs(node)) for name, _ in node.capacity if name in sources
        ]
        return (node.name, *inputs) if inputs or self.keeps_dynamic else ()

    def resolve(
        self, node: Node, annotations: DeviceAnnotations, *, with_ids: bool = True
    ) -> ResolvedInventory:
        """Return a node's devices, given its device annotations.

        The ID mapping is needed only for nodes with pods.
        """
        if (
            self._splitter is None
            or len(annotations) != 1
            or (node.capacity and self.extra_inputs(node))
        ):
            return self._parse(node)
        name, text = annotations[0]
        rest, ids = self._splitter(text)
        if len(set(ids)) != len(ids):
            return self._parse(node)
        kind = self._kind(node, (name, rest, self.labels(node)), ids)
        if kind.resolved is None:
            return self._parse(node)
        if not with_ids:
            return kind.resolved
        return ResolvedInventory(
            kind.resolved.by_family, tuple(zip(ids, kind.template_ids, strict=True))
        )

    def _kind(self, node: Node, key: object, ids: tuple[str, ...]) -> _InventoryKind:
        cached = self._by_registration.get(key)
        if cached is None:
            parsed = self._parse(node)
            # If IDs also occur elsewhere in the text, the registration is parsed every time.
            ids_match = tuple([registered for registered, _ in parsed.ids]) == ids
            template_ids = tuple([template_id for _, template_id in parsed.ids])
            cached = (
                _InventoryKind(ResolvedInventory(parsed.by_family), template_ids)
                if ids_match
                else _InventoryKind()
            )
            self._by_registration.put(key, cached, weight=1)
        return cached

    def _parse(self, node: Node) -> ResolvedInventory:
        by_family: list[tuple[str, Inventory | Rejection]] = []
        ids: list[tuple[str, str]] = []
        is_selected = self.is_selected(node)
        for name, family in self._families.items():
            registered = family.inventory(node) if is_selected else None
            result = registered
            if isinstance(registered, Inventory):
                result = self._from_registration(registered)
                ids += _id_pairs(registered, result)
            elif registered is None and is_selected:
                result = self._from_profile(name, node)
            by_family.append((name, result or self._unregistered[name]))
        return ResolvedInventory(tuple(by_family), tuple(ids))

    def _from_profile(self, family: str, node: Node) -> Inventory | Rejection | None:
        result = profile_inventory(family, profile_of(node, self._profiles))
        return self._reset(result) if isinstance(result, Inventory) else result

    def _from_registration(self, registered: Inventory) -> Inventory:
        return registered if self.keeps_dynamic else self._reset(registered)

    def _reset(self, inventory: Inventory) -> Inventory:
        key = inventory.family, *_stable_key(inventory)
        cached = self._kinds.get(key)
        if cached is None:
            created = Inventory(inventory.family, reset_devices(ANY_NODE, inventory))
            cached = self._kinds.put(key, created, weight=1)
        return cached


def _stable_key(inventory: Inventory) -> tuple[object, ...]:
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


def _id_pairs(registered: Inventory, template: Inventory) -> list[tuple[str, str]]:
    if registered is template:
        return []
    return [(old.id, new.id) for old, new in zip(registered.devices, template.devices, strict=True)]
