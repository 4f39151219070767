"""Resource pools assembled from ResourceSlices, and each node's view of them.

Only a pool's newest generation counts. A pool is incomplete while slices are missing, and invalid
if its slices are inconsistent.
"""

from collections.abc import Iterable, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.base.selectors import any_term_matches
from springtide.model.claim_usage import DeviceId
from springtide.model.node import Node
from springtide.model.resource_slices import (
    CounterSet,
    DeviceProperties,
    NodeScope,
    PoolName,
    ResourceSlice,
    SliceDevice,
    TaintRule,
)

NO_SCOPE: Final = NodeScope()


class PoolDevice(msgspec.Struct, frozen=True, kw_only=True, eq=False):
    """A device and its `position` in its pool. Its taints include those of the `rules`."""

    id: DeviceId
    pool: PoolName
    position: int
    device: SliceDevice
    properties: DeviceProperties
    scope: NodeScope
    is_per_device: bool = False
    rules: tuple[TaintRule, ...] = ()

    @property
    def text(self) -> str:
        """Return `driver/pool/device`."""
        return "/".join(self.id)

    def attribute(self, name: str) -> str:
        """Return the value of an attribute of any domain, or ''."""
        values = (value for key, value in self.device.attributes if key.rpartition("/")[2] == name)
        return str(next(values, ""))


class ResourcePool(msgspec.Struct, frozen=True, kw_only=True, eq=False):
    """The newest generation of a pool, with its validation error, if any.

    `parts` has each slice's node scope and devices; the scope is None for per-device node
    selection. `counters` are the shared counters, in nano units.
    """

    name: PoolName
    parts: tuple[tuple[NodeScope | None, tuple[PoolDevice, ...]], ...]
    is_incomplete: bool = False
    error: str = ""
    counters: dict[str, dict[str, int]] = {}
    needs_binding: bool = False

    @property
    def candidates(self) -> Iterable[PoolDevice]:
        return (device for _, part in self.parts for device in part)

    @property
    def only_node(self) -> str:
        """Return the node name of a node-local pool, otherwise an empty string."""
        names = {scope.node_name if scope is not None else "" for scope, _ in self.parts}
        return names.pop() if len(names) == 1 else ""


class PoolView(msgspec.Struct, frozen=True, eq=False):
    """The devices of a pool visible to a node, each with whether it is accessible."""

    pool: ResourcePool
    devices: tuple[tuple[PoolDevice, bool], ...]


def pools_of(
    slices: Iterable[ResourceSlice], rules: Sequence[TaintRule] = ()
) -> list[ResourcePool]:
    """Assemble slices into pools, in search order."""
    newest: dict[PoolName, list[ResourceSlice]] = {}
    for resource_slice in slices:
        current = newest.setdefault(resource_slice.pool_name, [])
        if current and resource_slice.generation > current[0].generation:
            current.clear()
        if not current or resource_slice.generation == current[0].generation:
            current.append(resource_slice)
    pools = [_pool(name, parts, rules) for name, parts in newest.items()]
    return sorted(pools, key=search_order)


def search_order(pool: ResourcePool) -> tuple[bool, str]:
    """Return a sort key that puts pools without binding conditions first."""
    return pool.needs_binding, pool.name.text


def pool_view(pool: ResourcePool, node: Node, *, name: str = "") -> PoolView | None:
    """Return a node's view of the pool, or None if it can access no device."""
    name = name or node.name
    devices: list[tuple[PoolDevice, bool]] = []
    for scope, part in pool.parts:
        if scope is not None:
            if is_in_scope(scope, node, name=name):
                devices.extend((device, True) for device in part)
            continue
        reachable = [is_in_scope(device.scope, node, name=name) for device in part]
        if any(reachable):
            devices.extend(zip(part, reachable, strict=True))
    return PoolView(pool, tuple(devices)) if devices else None


def is_in_scope(scope: NodeScope, node: Node, *, name: str) -> bool:
    if scope.node_name:
        return scope.node_name == name
    if scope.is_everywhere:
        return True
    return scope.terms is not None and any_term_matches(scope.terms, node.labels, name=name)


def _pool(
    name: PoolName, slices: Sequence[ResourceSlice], rules: Sequence[TaintRule]
) -> ResourcePool:
    parts: list[tuple[NodeScope | None, tuple[PoolDevice, ...]]] = []
    position = 0
    for resource_slice in slices:
        scope = None if resource_slice.is_per_device else resource_slice.scope or NO_SCOPE
        part = tuple(
            _candidate(name, position + index, device, scope, rules)
            for index, device in enumerate(resource_slice.devices)
        )
        position += len(part)
        parts.append((scope, part))
    counters = [
        counter_set for resource_slice in slices for counter_set in resource_slice.shared_counters
    ]
    return ResourcePool(
        name=name,
        parts=tuple(parts),
        is_incomplete=len(slices) != slices[0].slice_count,
        error=_validation_error(slices, counters),
        counters={
            counter_set.name: {counter: amount.nano for counter, amount in counter_set.counters}
            for counter_set in counters
        },
        needs_binding=any(
            device.binding_conditions
            for resource_slice in slices
            for device in resource_slice.devices
        ),
    )


def _candidate(
    name: PoolName,
    position: int,
    device: SliceDevice,
    scope: NodeScope | None,
    rules: Sequence[TaintRule],
) -> PoolDevice:
    applying = tuple([rule for rule in rules if _applies_to(rule, name, device.name)])
    return PoolDevice(
        id=(name.driver, name.pool, device.name),
        pool=name,
        position=position,
        device=_tainted(device, applying),
        properties=device_properties(name.driver, device),
        scope=scope if scope is not None else device.scope or NO_SCOPE,
        is_per_device=scope is None,
        rules=applying,
    )


def device_properties(driver: str, device: SliceDevice) -> DeviceProperties:
    """Return the device as selectors see it."""
    return DeviceProperties(
        driver=driver,
        attributes=dict(device.attributes),
        capacity={
            _qualified_name(capacity.name, driver): capacity.value for capacity in device.capacity
        },
        allows_multiple=device.allows_multiple,
    )


def _qualified_name(name: str, driver: str) -> str:
    return name if "/" in name else f"{driver}/{name}"


def _applies_to(rule: TaintRule, name: PoolName, device: str) -> bool:
    return (
        rule.driver in {None, name.driver}
        and rule.pool in {None, name.pool}
        and rule.device in {None, device}
    )


def _tainted(device: SliceDevice, rules: Sequence[TaintRule]) -> SliceDevice:
    if not rules:
        return device
    return replace(device, taints=(*device.taints, *(rule.taint for rule in rules)))


def _validation_error(slices: Sequence[ResourceSlice], counters: Sequence[CounterSet]) -> str:
    """Return why the slices are inconsistent, or an empty string."""
    names = [device.name for resource_slice in slices for device in resource_slice.devices]
    if len(set(names)) < len(names):
        return "two devices have the same name"
    sets = {
        counter_set.name: {counter for counter, _ in counter_set.counters}
        for counter_set in counters
    }
    if len(sets) < len(counters):
        return "two counter sets have the same name"
    consumed = (
        use
        for resource_slice in slices
        for device in resource_slice.devices
        for use in device.consumes
    )
    for use in consumed:
        if use.name not in sets:
            return f"unknown counter set {use.name}"
        if any(counter not in sets[use.name] for counter, _ in use.counters):
            return f"a counter of the set {use.name} does not exist"
    return ""
