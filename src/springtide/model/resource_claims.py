"""DRA ResourceClaims, their templates and their allocations.

`DraObjects` is a snapshot of the API objects. Which devices are in use is in the ledger.
"""

from collections.abc import Container, Mapping
from functools import cached_property
from typing import Final, TypeAlias

import msgspec

from springtide.base.selectors import NodeSelectorTerm
from springtide.base.taints import Toleration
from springtide.model.pod import Owner
from springtide.model.resource_slices import (
    DeviceClass,
    PoolName,
    Quantities,
    ResourceSlice,
    SliceDevice,
    TaintRule,
)

EXACT_COUNT: Final = "ExactCount"
ALL: Final = "All"
DEVICES_MAX: Final = 32
"""Maximum number of devices per claim."""


class ClaimDeviceRequest(msgspec.Struct, frozen=True, kw_only=True):
    """A request for `count` devices of one class, or all of them in mode `All`.

    `admin_access` allows devices that are in use. `capacity` is requested per device.
    """

    name: str
    class_name: str = ""
    selectors: tuple[str, ...] = ()
    mode: str = EXACT_COUNT
    count: int = 1
    admin_access: bool = False
    tolerations: tuple[Toleration, ...] = ()
    capacity: Quantities = ()

    @property
    def is_plain(self) -> bool:
        """Return whether it asks for nothing but a number of devices of its class."""
        return self == ClaimDeviceRequest(
            name=self.name, class_name=self.class_name, count=self.count
        )


class ExactRequest(msgspec.Struct, frozen=True):
    """A request without alternatives."""

    request: ClaimDeviceRequest


class FirstAvailableRequest(msgspec.Struct, frozen=True):
    """A request satisfied by the first alternative that can be allocated."""

    name: str
    alternatives: tuple[ClaimDeviceRequest, ...]


ClaimRequest: TypeAlias = ExactRequest | FirstAvailableRequest


class DeviceConstraint(msgspec.Struct, frozen=True, kw_only=True):
    """Devices must have the same attribute value, or different ones if `is_distinct`.

    It applies to the listed `requests` (`request` or `request/alternative`), or to all if none are
    listed.
    """

    attribute: str
    is_distinct: bool = False
    requests: tuple[str, ...] = ()

    @property
    def text(self) -> str:
        """Return the constraint as a manifest has it, without its requests."""
        return f"{'distinct' if self.is_distinct else 'match'}Attribute: {self.attribute}"

    def applies_to(self, request: str) -> bool:
        names = self.requests
        return not names or request in names or request.partition("/")[0] in names


class ClaimedDevice(msgspec.Struct, frozen=True, kw_only=True):
    """A device allocated for a request; `consumed` is None for exclusive use."""

    request: str
    driver: str
    pool: str
    device: str
    admin_access: bool = False
    consumed: Quantities | None = None


class ClaimAllocation(msgspec.Struct, frozen=True):
    """A claim's devices; `terms` select the nodes that can use them, None means all.

    If it `skips_operations` of the kubelet, a node must also declare that it can.
    """

    devices: tuple[ClaimedDevice, ...] = ()
    terms: tuple[NodeSelectorTerm, ...] | None = None
    skips_operations: bool = False

    def takes_from(self, pools: Container[PoolName]) -> bool:
        """Return whether it keeps other claims from a device of these pools."""
        taken = (device for device in self.devices if not device.admin_access)
        return any(PoolName(device.driver, device.pool) in pools for device in taken)


class ClaimContent(msgspec.Struct, frozen=True, kw_only=True, cache_hash=True):
    """The hashable spec of a claim or template. With `unknown_fields`, no pod can use the claim."""

    requests: tuple[ClaimRequest, ...] = ()
    constraints: tuple[DeviceConstraint, ...] = ()
    unknown_fields: tuple[str, ...] = ()


NO_CONTENT: Final = ClaimContent()


class ResourceClaim(msgspec.Struct, frozen=True, kw_only=True):
    """A ResourceClaim; `reserved_for` holds the UIDs of its pods, and `deleted` is a timestamp.

    If it `has_other_consumers`, such as a PodGroup, it stays allocated without its pods.
    """

    namespace: str
    name: str
    uid: str = ""
    content: ClaimContent = NO_CONTENT
    allocation: ClaimAllocation | None = None
    reserved_for: tuple[str, ...] = ()
    has_other_consumers: bool = False
    owner: Owner | None = None
    is_terminating: bool = False
    deleted: str = ""

    @property
    def key(self) -> str:
        """Return `namespace/name`."""
        return f"{self.namespace}/{self.name}"


class HeldClaim(msgspec.Struct, frozen=True):
    """An allocated claim of a pod. `key` is empty for a planned claim that no other pod can use."""

    key: str
    allocation: ClaimAllocation


class ClaimTemplate(msgspec.Struct, frozen=True, kw_only=True):
    """A ResourceClaimTemplate, from which each pod gets its own claim."""

    namespace: str
    name: str
    content: ClaimContent = NO_CONTENT

    @property
    def key(self) -> str:
        """Return `namespace/name`."""
        return f"{self.namespace}/{self.name}"


class DraObjects(msgspec.Struct, frozen=True, kw_only=True, dict=True):
    """All DRA objects in input order; claims and templates are keyed `namespace/name`."""

    claims: Mapping[str, ResourceClaim] = {}
    templates: Mapping[str, ClaimTemplate] = {}
    classes: Mapping[str, DeviceClass] = {}
    slices: Mapping[str, ResourceSlice] = {}
    taint_rules: Mapping[str, TaintRule] = {}

    @property
    def is_empty(self) -> bool:
        return not (self.claims or self.templates or self.classes or self.slices)

    @cached_property
    def has_unknown_fields(self) -> bool:
        """Return whether any object has a field that Springtide does not know."""
        records: list[ClaimContent | DeviceClass | ResourceSlice | SliceDevice | TaintRule] = []
        records += [item.content for item in self.claims.values()]
        records += [item.content for item in self.templates.values()]
        records += [*self.classes.values(), *self.taint_rules.values(), *self.slices.values()]
        records += [device for item in self.slices.values() for device in item.devices]
        return bool([record for record in records if record.unknown_fields])

    @cached_property
    def largest_slices(self) -> Mapping[str, int]:
        """Return how many devices each driver's largest ResourceSlice has, and at least 1."""
        sizes: dict[str, int] = {}
        for item in self.slices.values():
            sizes[item.driver] = max(sizes.get(item.driver, 1), len(item.devices))
        return sizes
