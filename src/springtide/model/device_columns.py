"""Columnar inventory and usage of one device family across all nodes.

The arrays have spare rows at the end. Only the owning ledger may write to them.
"""

from collections.abc import Sequence
from copy import copy
from functools import lru_cache
from operator import attrgetter
from typing import Final

import numpy as np
from msgspec.structs import replace

from springtide.base.records import fields_except
from springtide.model.columns import Bool, Float32, Int32, Int64, Interner, grow_array
from springtide.model.device import (
    Device,
    DeviceShare,
    DeviceUsage,
    DeviceView,
    Inventory,
    MigPlacement,
)
from springtide.model.device_load import node_load_score, node_load_scores, round_float32

_KEY_WITHOUT_ID: Final = attrgetter(*fields_except(Device, "id", "links"))
"""The fields that do not depend on device IDs, which excludes links."""


class DeviceColumns:
    """Device attributes as [rows, width] arrays, and their usage.

    - `count[row]`: the number of devices; later cells are zero.
    - `used` [4, rows, width]: memory, cores, slots and opaque shares, stacked for one read.
    - `used_sums` [3, rows]: memory, cores and slots per row; `load` is the resulting score.
    - `inventory[row]`: an index into `inventories`, or -1.
    - `model`, `mode`: indices into `types` and `modes`.
    - `kind[row]`: an index into `kinds`, the distinct inventories ignoring device IDs.
    - `kind_totals` [3, kinds]: capacities; infinite if any is zero, so that the load is 0.
    - `occupied`: the MIG placements in use, by (row, position).
    - `closed[row]`: by pod UID, why the row accepts no more pods of this family.
    """

    def __init__(self, family: str, rows: int) -> None:
        self.family = family
        self.inventories: Interner[Inventory] = Interner()
        self.types: Interner[str] = Interner()
        self.modes: Interner[str] = Interner()
        self.inventory: Int32 = np.full(rows, -1, np.int32)
        self.count: Int32 = np.zeros(rows, np.int32)
        self.has_duplicate_ids: Bool = np.zeros(rows, np.bool_)
        self.kind: Int32 = np.full(rows, -1, np.int32)
        self.kinds: list[Inventory] = []
        self.kind_totals: Float32 = np.ones((3, 1), np.float32)
        self.used: Int32 = np.zeros((4, rows, 1), np.int32)
        self.used_sums: Int64 = np.zeros((3, rows), np.int64)
        self.load: Float32 = np.zeros(rows, np.float32)
        self.memory_total, self.cores_total = _cells(rows), _cells(rows)
        self.slots_total: Int32 = _cells(rows)
        self.model, self.mode, self.numa = _cells(rows), _cells(rows), _cells(rows)
        self.healthy: Bool = np.zeros((rows, 1), np.bool_)
        self.cordoned: Bool = np.zeros((rows, 1), np.bool_)
        self.occupied: dict[tuple[int, int], tuple[MigPlacement, ...]] = {}
        self.tenants: dict[int, tuple[tuple[int, str], ...]] = {}
        """Sorted (position, tenant) pairs, for the rows that have any."""
        self.closed: dict[int, dict[str, str]] = {}
        self._largest_mib = self._scanned_count = 0
        self._kind_codes: dict[tuple[object, ...], int] = {}
        self._kind_cells: list[Int32] = []
        self._totals: list[tuple[float, float, float]] = []

    _CELLS = (
        "memory_total", "cores_total", "slots_total", "model", "mode", "numa", "healthy",
        "cordoned",
    )  # fmt: skip

    @property
    def memory_used(self) -> Int32:
        """Return a writable view of the memory in use, in MiB."""
        plane: Int32 = self.used[0]
        return plane

    @property
    def cores_used(self) -> Int32:
        plane: Int32 = self.used[1]
        return plane

    @property
    def slots_used(self) -> Int32:
        plane: Int32 = self.used[2]
        return plane

    @property
    def opaque(self) -> Int32:
        """Return the number of opaque shares per device."""
        plane: Int32 = self.used[3]
        return plane

    @property
    def width(self) -> int:
        """Return the number of device cells per row."""
        return int(self.memory_total.shape[1])

    @property
    def largest_mib(self) -> int:
        """Return the largest memory of any device or MIG profile seen so far."""
        unscanned = self.inventories.values[self._scanned_count :]
        self._scanned_count += len(unscanned)
        for device in (device for inventory in unscanned for device in inventory.devices):
            instances = (profile.memory_mib for profile in device.mig_profiles)
            self._largest_mib = max(self._largest_mib, device.memory_mib, *instances)
        return self._largest_mib

    def unused(self) -> DeviceColumns:
        """Return a read-only view of the devices as they would be without any pod."""
        view = copy(self)
        view.used, view.used_sums = np.zeros_like(self.used), np.zeros_like(self.used_sums)
        view.load = np.zeros_like(self.load)
        view.occupied, view.tenants, view.closed = {}, {}, {}
        return view

    def grow(self, rows: int) -> None:
        old = len(self.inventory)
        self.inventory = grow_array(self.inventory, rows, axis=0)
        self.inventory[old:] = -1
        self.count = grow_array(self.count, rows, axis=0)
        self.kind = grow_array(self.kind, rows, axis=0)
        self.kind[old:] = -1
        self.used = grow_array(self.used, rows, axis=1)
        self.used_sums = grow_array(self.used_sums, rows, axis=1)
        self.load = grow_array(self.load, rows)
        self.has_duplicate_ids = grow_array(self.has_duplicate_ids, rows, axis=0)
        for name in self._CELLS:
            setattr(self, name, grow_array(getattr(self, name), rows, axis=0))

    def widen(self, width: int) -> None:
        """Grow the arrays to hold this many devices per node."""
        self.used = grow_array(self.used, width, axis=2)
        for name in self._CELLS:
            setattr(self, name, grow_array(getattr(self, name), width, axis=1))

    def set_row(self, row: int, inventory: Inventory | None) -> None:
        """Set a row's inventory, reset its usage and reopen it."""
        # The cells of a row without devices are zero already.
        for name in self._CELLS if self.inventory[row] >= 0 else ():
            getattr(self, name)[row] = 0
        if self.inventory[row] >= 0:
            self.used[:, row] = 0
            self.used_sums[:, row] = 0
            self.load[row] = 0
        self.closed.pop(row, None)
        self.tenants.pop(row, None)
        devices = inventory.devices if inventory else ()
        self.inventory[row] = self.inventories.code(inventory) if inventory else -1
        self.kind[row] = self._kind_of(inventory) if inventory else -1
        self.count[row] = len(devices)
        self.has_duplicate_ids[row] = len({device.id for device in devices}) < len(devices)
        if len(devices) > self.width:
            self.widen(len(devices))
        if devices:
            for name, values in zip(self._CELLS, self._kind_cells[self.kind[row]], strict=True):
                getattr(self, name)[row, : len(devices)] = values

    def copy_row(self, source: int, target: int) -> None:
        """Copy the inventory and usage of one row to another."""
        for name in self._CELLS:
            cells = getattr(self, name)
            cells[target] = cells[source]
        self.used[:, target] = self.used[:, source]
        self.used_sums[:, target] = self.used_sums[:, source]
        self.load[target] = self.load[source]
        self.inventory[target] = self.inventory[source]
        self.kind[target] = self.kind[source]
        self.count[target] = self.count[source]
        self.has_duplicate_ids[target] = self.has_duplicate_ids[source]
        if source in self.tenants:
            self.tenants[target] = self.tenants[source]
        for position in range(self.width):
            placements = self.occupied.get((source, position))
            if placements:
                self.occupied[target, position] = placements

    def _cells_of(self, device: Device) -> tuple[int, ...]:
        """Return a device's values in the order of `_CELLS`."""
        return (
            device.memory_mib, device.cores, device.slots, self.types.code(device.type),
            self.modes.code(device.mode), device.numa, device.is_healthy, device.is_cordoned,
        )  # fmt: skip

    def _kind_of(self, inventory: Inventory) -> int:
        """Return the inventory's index in `kinds`, adding it if it is new."""
        key = tuple([_KEY_WITHOUT_ID(device) for device in inventory.devices])
        code = self._kind_codes.get(key)
        if code is None:
            code = self._kind_codes[key] = len(self.kinds)
            self.kinds.append(inventory)
            self._kind_cells.append(np.array([*map(self._cells_of, inventory.devices)], np.int32).T)
            self._totals.append(_totals(inventory.devices))
            self.kind_totals = grow_array(self.kind_totals, code + 1, axis=1)
            self.kind_totals[:, code] = self._totals[code]
        return code

    def add_usage(self, row: int, shares: Sequence[DeviceShare], *, sign: int = 1) -> None:
        """Add the shares to a row's usage (sign 1) or subtract them (sign -1)."""
        used, sums = self.used, self.used_sums
        for share in shares:
            position = share.position
            memory, cores, slots = sign * share.memory_mib, sign * share.cores, sign * share.slots
            used[0, row, position] += memory
            used[1, row, position] += cores
            used[2, row, position] += slots
            sums[0, row] += memory
            sums[1, row] += cores
            sums[2, row] += slots
            if share.is_opaque:
                used[3, row, position] += sign
            if share.occupied:
                self._occupy((row, position), share.occupied, sign)
            if share.tenant:
                self._count_tenant(row, share, sign)
        self.load[row] = node_load_score(sums[:, row].tolist(), self._totals[self.kind[row]])

    def update_load(self, rows: Int64) -> None:
        """Recompute the load of these rows, which must all have devices."""
        totals = self.kind_totals.take(self.kind.take(rows), axis=1)
        self.load[rows] = node_load_scores(self.used_sums.take(rows, axis=1), totals)

    def add_usage_bulk(self, shares: Sequence[tuple[int, DeviceShare]]) -> None:
        """Add (row, share) pairs to the usage in bulk."""
        rows = np.array([row for row, _ in shares], np.intp)
        positions = np.array([share.position for _, share in shares], np.intp)
        amounts = np.array(
            [(share.memory_mib, share.cores, share.slots, share.is_opaque) for _, share in shares],
            np.int32,
        ).reshape(-1, 4)
        for plane, column in enumerate(amounts.T):
            np.add.at(self.used[plane], (rows, positions), column)
        for plane, column in enumerate(amounts.T[:3]):
            np.add.at(self.used_sums[plane], rows, column)
        self.update_load(rows)
        for row, share in shares:
            if share.occupied:
                self._occupy((row, share.position), share.occupied, 1)
            if share.tenant:
                self._count_tenant(row, share, 1)

    def _count_tenant(self, row: int, share: DeviceShare, sign: int) -> None:
        tenants = list(self.tenants.pop(row, ()))
        (tenants.append if sign > 0 else tenants.remove)((share.position, share.tenant))
        if tenants:
            self.tenants[row] = tuple(sorted(tenants))

    def _occupy(self, cell: tuple[int, int], placements: Sequence[MigPlacement], sign: int) -> None:
        occupied = list(self.occupied.get(cell, ()))
        for placement in placements:
            if sign > 0:
                occupied.append(placement)
            else:
                occupied.remove(placement)
        if occupied:
            self.occupied[cell] = tuple(sorted(occupied))
        else:
            self.occupied.pop(cell, None)

    def inventory_at(self, row: int) -> Inventory | None:
        """Return the row's inventory, or None if the node has none of this family."""
        code = int(self.inventory[row])
        return None if code < 0 else self.inventories.values[code]

    def view(self, row: int) -> DeviceView | None:
        """Return the row's devices and usage as records, for exact placement."""
        inventory = self.inventory_at(row)
        if inventory is None:
            return None
        count = len(inventory.devices)
        usages = list(map(_interned_usage, *self.used[:, row, :count].tolist(), strict=False))
        for position in range(count) if self.occupied else ():
            if placements := self.occupied.get((row, position)):
                usages[position] = replace(usages[position], occupied=placements)
        for position, tenant in self.tenants.get(row, ()):
            usages[position] = replace(
                usages[position], tenants=(*usages[position].tenants, tenant)
            )
        return DeviceView(
            inventory=inventory, usages=tuple(usages), kind=self.kinds[self.kind[row]]
        )


@lru_cache(maxsize=4096)
def _interned_usage(memory_mib: int, cores: int, slots: int, opaque: int) -> DeviceUsage:
    """Share equal records, so that views are cheap to hash and compare."""
    return DeviceUsage(slots=slots, memory_mib=memory_mib, cores=cores, opaque=opaque)


def _totals(devices: Sequence[Device]) -> tuple[float, float, float]:
    memory = sum(device.memory_mib for device in devices)
    cores = sum(device.cores for device in devices)
    slots = sum(device.slots for device in devices)
    if not (memory and cores and slots):
        return np.inf, np.inf, np.inf
    return round_float32(memory), round_float32(cores), round_float32(slots)


def _cells(rows: int) -> Int32:
    return np.zeros((rows, 1), np.int32)
