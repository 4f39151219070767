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
from springtide.model.kubernetes_version import V1_38
from springtide.model.node import Node
from springtide.model.resource_slices import (
    CounterSet,
    DeviceProperties,
    NodeScope,
    PoolName,
    ResourceSlice,
    SliceDevice,
    TaintRule,
    UnknownField,
)

NO_SCOPE: Final = NodeScope()
SKIP_FEATURE: Final = "DRAOptionalNodeOperations"
"""The feature that a node declares if its kubelet honors `skipNodeOperations`."""


class PoolDevice(msgspec.Struct, frozen=True, kw_only=True, eq=False):
    """A device and its `position` in its pool. Its taints include those of the `rules`.

    It is never allocated if an `unknown` field bears on it, in its slice, its pool or a rule.
    """

    id: DeviceId
    pool: PoolName
    position: int
    device: SliceDevice
    properties: DeviceProperties
    scope: NodeScope
    is_per_device: bool = False
    rules: tuple[TaintRule, ...] = ()
    skips_operations: bool = False
    unknown: UnknownField | None = None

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
    has_unknown: bool = False

    @property
    def candidates(self) -> Iterable[PoolDevice]:
        return (device for _, part in self.parts for device in part)

    @property
    def only_node(self) -> str:
        """Return the node name of a node-local pool, otherwise an empty string."""
        names = {scope.node_name if scope is not None else "" for scope, _ in self.parts}
        return names.pop() if len(names) == 1 else ""


class PoolView(msgspec.Struct, frozen=True, eq=False):
    """The devices of a pool visible to a node, each with whether it is accessible.

    The node `can_skip` operations, and it may show that the allocator `has_1_38_rules`.
    """

    pool: ResourcePool
    devices: tuple[tuple[PoolDevice, bool], ...]
    can_skip: bool = False
    has_1_38_rules: bool = False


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
    if not devices:
        return None
    return PoolView(pool, tuple(devices), can_skip_operations(node), node.kubelet_minor >= V1_38)


def can_skip_operations(node: Node) -> bool:
    """No description of a template has features, so its driver is taken to suit its kubelet."""
    return SKIP_FEATURE in node.declared_features or bool(node.device_slices)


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
    unknown = _unknown_in_pool(slices)
    for resource_slice in slices:
        scope = None if resource_slice.is_per_device else resource_slice.scope or NO_SCOPE
        part = tuple(
            _candidate(name, position + index, device, resource_slice, rules=rules, unknown=unknown)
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
        has_unknown=any([device.unknown for _, part in parts for device in part]),  # noqa: C419 - fewer calls
    )


def _unknown_in_pool(slices: Sequence[ResourceSlice]) -> UnknownField | None:
    """Return an unknown field that may bear on all devices: a slice's own, or a partition's."""
    for part in slices:
        if part.unknown_fields:
            return UnknownField(kind="ResourceSlice", name=part.name, path=part.unknown_fields[0])
        for device in part.devices:
            if device.unknown_fields and device.consumes:
                path = device.unknown_fields[0]
                return UnknownField(kind="ResourceSlice", name=part.name, path=path)
    return None


def _candidate(
    name: PoolName,
    position: int,
    device: SliceDevice,
    part: ResourceSlice,
    *,
    rules: Sequence[TaintRule],
    unknown: UnknownField | None,
) -> PoolDevice:
    applying = tuple([rule for rule in rules if _applies_to(rule, name, device.name)])
    for rule in applying:
        if rule.unknown_fields:
            path = rule.unknown_fields[0]
            unknown = UnknownField(kind="DeviceTaintRule", name=rule.name, path=path)
    if device.unknown_fields:
        unknown = UnknownField(kind="ResourceSlice", name=part.name, path=device.unknown_fields[0])
    return PoolDevice(
        id=(name.driver, name.pool, device.name),
        pool=name,
        position=position,
        device=_tainted(device, applying),
        properties=device_properties(name.driver, device),
        scope=(device.scope if part.is_per_device else part.scope) or NO_SCOPE,
        is_per_device=part.is_per_device,
        rules=applying,
        skips_operations=bool(part.skipped_operations),
        unknown=unknown,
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
        not rule.selects_nothing
        and rule.driver in {None, name.driver}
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
    if any(amount.nano < 0 for item in counters for _, amount in item.counters):
        return "a counter is negative"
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
        if [amount for _, amount in use.counters if amount.nano < 0]:
            return f"a device consumes a negative amount of the set {use.name}"
    return ""
