"""DRA ResourceSlices, DeviceClasses and DeviceTaintRules (`resource.k8s.io`).

Only the fields used for allocation are kept. Attribute names are qualified as `domain/name`, and
capacity names are as written. A slice's devices are available to the nodes in its scope, or in each
device's own scope if `is_per_device`.

`unknown_fields` are the paths of the fields that an object has and Springtide does not know. They
may change any rule, so nothing that depends on such an object is ever allocated.
"""

from collections.abc import Mapping
from typing import Final, TypeAlias

import msgspec

from springtide.base.errors import SpringtideError
from springtide.base.patterns import lazy_pattern
from springtide.base.quantity import Quantity
from springtide.base.selectors import NodeSelectorTerm
from springtide.base.taints import Taint

_INDEX: Final = lazy_pattern(r"\[[0-9]+\]")


class VersionAttribute(msgspec.Struct, frozen=True, gc=False):
    """A semantic version attribute, as published by the driver."""

    text: str


AttributeScalar: TypeAlias = bool | int | str | VersionAttribute
AttributeValue: TypeAlias = AttributeScalar | tuple[AttributeScalar, ...]


class DeviceProperties(msgspec.Struct, frozen=True, kw_only=True):
    """The `device` variable of a CEL selector; names are qualified as `domain/name`."""

    driver: str
    attributes: Mapping[str, AttributeValue] = {}
    capacity: Mapping[str, Quantity] = {}
    allows_multiple: bool = False


class DeviceSelectorError(SpringtideError):
    """A selector does not compile, or it cannot be evaluated on this device."""


Quantities: TypeAlias = tuple[tuple[str, Quantity], ...]
"""Quantities by name, sorted."""


class UnknownField(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The first of an object's `unknown_fields`."""

    kind: str
    name: str
    path: str

    @property
    def reason(self) -> str:
        """Return why a scheduler rejects a node, in words that many nodes and pods share."""
        path = _INDEX.sub("[*]", self.path)
        return f"claims depend on a field that Springtide does not know ({self.kind} {path})"


class NodeScope(msgspec.Struct, frozen=True, kw_only=True):
    """The nodes that can access a device: one by name, all, or those matching `terms`."""

    node_name: str = ""
    is_everywhere: bool = False
    terms: tuple[NodeSelectorTerm, ...] | None = None


class RequestRange(msgspec.Struct, frozen=True, kw_only=True):
    """Valid amounts: `low` plus multiples of `step`, up to `high`."""

    low: Quantity | None = None
    high: Quantity | None = None
    step: Quantity | None = None


class CapacityRequestPolicy(msgspec.Struct, frozen=True, kw_only=True):
    """Constraints on consuming a capacity; `values` is None if they are not enumerated."""

    default: Quantity | None = None
    values: tuple[Quantity, ...] | None = None
    range: RequestRange | None = None


class DeviceCapacity(msgspec.Struct, frozen=True, kw_only=True):
    name: str
    value: Quantity
    policy: CapacityRequestPolicy | None = None


class CounterSet(msgspec.Struct, frozen=True):
    """Named counters that a pool's devices share, or that one device consumes."""

    name: str
    counters: Quantities = ()


class SliceDevice(msgspec.Struct, frozen=True, kw_only=True, cache_hash=True):
    """One device of a slice; `attributes` and `capacity` are sorted by name.

    `binds_to_node` restricts an allocation to the selected node. The device is usable only once its
    `binding_conditions` are met. A template's device that `is_partial` will have further attributes
    and capacities.
    """

    name: str
    attributes: tuple[tuple[str, AttributeValue], ...] = ()
    capacity: tuple[DeviceCapacity, ...] = ()
    consumes: tuple[CounterSet, ...] = ()
    scope: NodeScope | None = None
    taints: tuple[Taint, ...] = ()
    allows_multiple: bool = False
    binds_to_node: bool = False
    binding_conditions: tuple[str, ...] = ()
    binding_failure_conditions: tuple[str, ...] = ()
    is_partial: bool = False
    unknown_fields: tuple[str, ...] = ()


class PoolName(msgspec.Struct, frozen=True, gc=False):
    driver: str
    pool: str

    @property
    def text(self) -> str:
        """Return `driver/pool`."""
        return f"{self.driver}/{self.pool}"


class ResourceSlice(msgspec.Struct, frozen=True, kw_only=True):
    """Part of a pool, which has `slice_count` slices in this generation.

    The kubelet skips the `skipped_operations` for its devices, so the driver needs no node plugin.
    `unknown_fields` are those outside its devices.
    """

    name: str
    driver: str
    pool: str
    generation: int = 0
    slice_count: int = 0
    scope: NodeScope | None = None
    is_per_device: bool = False
    devices: tuple[SliceDevice, ...] = ()
    shared_counters: tuple[CounterSet, ...] = ()
    skipped_operations: tuple[str, ...] = ()
    unknown_fields: tuple[str, ...] = ()

    @property
    def pool_name(self) -> PoolName:
        return PoolName(self.driver, self.pool)


class DeviceClass(msgspec.Struct, frozen=True, kw_only=True):
    """A DeviceClass; a device must match all CEL `selectors`.

    `extended_resource`, if set, is a resource name under which pods can request its devices.
    """

    name: str
    selectors: tuple[str, ...] = ()
    extended_resource: str = ""
    created: str = ""
    unknown_fields: tuple[str, ...] = ()


class TaintRule(msgspec.Struct, frozen=True, kw_only=True):
    """A DeviceTaintRule; a selector field of None matches any value.

    A rule without a selector `selects_nothing`.
    """

    name: str
    taint: Taint
    driver: str | None = None
    pool: str | None = None
    device: str | None = None
    selects_nothing: bool = False
    unknown_fields: tuple[str, ...] = ()
