"""Device inventories, allocations and usage.

Memory is in MiB and cores are in the family's unit (percent of one card for NVIDIA). Slots count
the containers that may share a device. A *position* is a device's index in its node's inventory, in
registration order.

These records cannot form cycles and exist in the hundreds of thousands, so they use `gc=False`.
Otherwise garbage collection would take a quarter of the decision time.
"""

import msgspec
from msgspec.structs import replace

Attributes = tuple[tuple[str, str], ...]
"""Vendor-specific properties of a device, sorted by name."""


class MigPlacement(msgspec.Struct, frozen=True, order=True, omit_defaults=True, gc=False):
    """The first slice and the slice count of a MIG instance.

    With HAMi's `knownMigGeometries`, `start` is the instance's index in the given `geometry`.
    """

    start: int
    size: int
    geometry: int = -1

    @property
    def is_in_geometry(self) -> bool:
        """Return whether the instance belongs to a configured geometry."""
        return self.geometry >= 0

    def overlaps(self, other: MigPlacement) -> bool:
        """Return whether the two share a slice, or need different geometries of the card."""
        if self.geometry != other.geometry:
            return True
        return self.start < other.start + other.size and other.start < self.start + self.size


class MigProfile(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A MIG instance profile with its valid placements."""

    name: str
    memory_mib: int
    cores: int
    slices: int
    placements: tuple[MigPlacement, ...]


class Device(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A registered accelerator.

    `links` holds topology scores by peer device ID. `network` is the ID of its high-speed
    interconnect, if one is registered.
    """

    id: str
    index: int = 0
    slots: int = 0
    memory_mib: int = 0
    cores: int = 0
    type: str = ""
    numa: int = 0
    mode: str = ""
    is_healthy: bool = False
    is_cordoned: bool = False
    mig_profiles: tuple[MigProfile, ...] = ()
    links: tuple[tuple[str, int], ...] = ()
    network: int | None = None
    attributes: Attributes = ()
    status: Attributes = ()
    """Reported values that change with the node's pods, which new nodes do not inherit."""

    def attribute(self, name: str) -> str:
        """Return the value of an attribute, or an empty string."""
        return dict(self.attributes).get(name, "")


def model_name(family: str, type_name: str) -> str:
    """Strip the family prefix that device plugins add to a type."""
    return type_name.removeprefix(f"{family}-") or family


class Inventory(msgspec.Struct, frozen=True, cache_hash=True, gc=False):
    """All devices of one family on one node, in registration order."""

    family: str
    devices: tuple[Device, ...]


def without_device_ids(inventory: Inventory) -> Inventory:
    """Replace device IDs with positions, so that identical hardware compares equal."""
    ids = {device.id: str(position) for position, device in enumerate(inventory.devices)}
    devices = tuple(_with_new_id(device, ids) for device in inventory.devices)
    return Inventory(inventory.family, devices)


def _with_new_id(device: Device, ids: dict[str, str]) -> Device:
    links = tuple(sorted((ids[peer], score) for peer, score in device.links if peer in ids))
    return replace(device, id=ids[device.id], links=links)


class DeviceShare(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """The part of one device that one pod holds.

    `is_opaque` marks a MIG instance without a readable reservation. Its geometry is unknown, so the
    device is treated as unhealthy while the share is held. `tenant` is the pod's class, in families
    that restrict which pods share a device.
    """

    position: int
    slots: int = 1
    memory_mib: int = 0
    cores: int = 0
    occupied: tuple[MigPlacement, ...] = ()
    is_opaque: bool = False
    tenant: str = ""


class DeviceUsage(msgspec.Struct, frozen=True, kw_only=True, cache_hash=True, gc=False):
    """The usage of one device; `occupied` is sorted, `opaque` counts opaque shares."""

    slots: int = 0
    memory_mib: int = 0
    cores: int = 0
    occupied: tuple[MigPlacement, ...] = ()
    opaque: int = 0
    tenants: tuple[str, ...] = ()

    def plus(self, share: DeviceShare) -> DeviceUsage:
        return DeviceUsage(
            slots=self.slots + share.slots,
            memory_mib=self.memory_mib + share.memory_mib,
            cores=self.cores + share.cores,
            occupied=tuple(sorted(self.occupied + share.occupied)),
            opaque=self.opaque + share.is_opaque,
            tenants=tuple(sorted((*self.tenants, share.tenant))) if share.tenant else self.tenants,
        )


class DeviceView(msgspec.Struct, frozen=True, kw_only=True, cache_hash=True, gc=False):
    """One node's devices of one family with their usage: the input of exact placement.

    `kind`, if known, is an inventory that differs only in device IDs. Many nodes share it, so
    results that do not depend on IDs are computed once.
    """

    inventory: Inventory
    usages: tuple[DeviceUsage, ...]
    kind: Inventory | None = None

    @property
    def cache_key(self) -> Inventory:
        """Return the inventory to use as a cache key where device IDs do not matter."""
        return self.inventory if self.kind is None else self.kind

    def plus(self, shares: tuple[DeviceShare, ...]) -> DeviceView:
        usages = list(self.usages)
        for share in shares:
            usages[share.position] = usages[share.position].plus(share)
        return DeviceView(inventory=self.inventory, usages=tuple(usages), kind=self.kind)


def empty_view(inventory: Inventory) -> DeviceView:
    """Return the view of an idle node."""
    return DeviceView(inventory=inventory, usages=(DeviceUsage(),) * len(inventory.devices))


class DeviceGrant(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """One device allocated to one container, as recorded in the pod's annotation.

    `profile` is the MIG profile or NPU template, if any.
    """

    device_id: str
    type: str
    memory_mib: int
    cores: int
    profile: str = ""
    mig_placement: MigPlacement | None = None
    attributes: Attributes = ()
    """Values for the vendor's own annotations. Decoding does not restore them."""


class Allocation(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A pod's grants of one family per container, init containers first.

    `unclaimed` lists MIG reservations (device ID, placement) that have no grant but still occupy
    their card. `sidecars` lists the positions of native sidecars that have grants.
    """

    family: str
    containers: tuple[tuple[DeviceGrant, ...], ...]
    init_count: int = 0
    unclaimed: tuple[tuple[str, MigPlacement], ...] = ()
    sidecars: tuple[int, ...] = ()
    tenant: str = ""
    # Set only for encoding, for device plugins that read more than the grants.
    node: str = ""
    container_names: tuple[str, ...] = ()
    sequence: int = 0
