"""Vectorized device checks, on arrays with one row per node and one cell per device.

The checks are those of HAMi's standard fit, in the same order as in `DeviceTrial`.
"""

from collections.abc import Callable, Sequence
from functools import lru_cache
from typing import Final

import numpy as np
import numpy.typing as npt

from springtide.engine.devices import checks
from springtide.engine.devices.family import ABSENT, DeviceResults
from springtide.engine.devices.filters import Names, uuid_ok
from springtide.engine.devices.trial import PERCENT
from springtide.model.columns import Bool, Float32, Int32, Int64, Rows, dot, sorted_unique
from springtide.model.device import Device, Inventory
from springtide.model.device_columns import DeviceColumns

Codes = npt.NDArray[np.uint8]
RequestedMemory = Int32 | Int64 | int

_UINT8: Final = tuple(np.arange(256, dtype=np.uint8))
"""Preallocated scalars; creating one costs as much as an operation on a few rows."""


class DeviceCells:
    """The device columns of the selected rows."""

    def __init__(self, columns: DeviceColumns, rows: Rows) -> None:
        self.columns = columns
        self.rows = rows
        self.inventory: Int32 = columns.inventory.take(rows)
        self.memory_total: Int32 = columns.memory_total.take(rows, axis=0)
        self.memory_free: Int32 = self.memory_total - columns.memory_used.take(rows, axis=0)
        self.cores_total: Int32 = columns.cores_total.take(rows, axis=0)
        self.cores_used: Int32 = columns.cores_used.take(rows, axis=0)
        self.slots_total: Int32 = columns.slots_total.take(rows, axis=0)
        self.slots_used: Int32 = columns.slots_used.take(rows, axis=0)
        self.model: Int32 = columns.model.take(rows, axis=0)
        self.mode: Int32 = columns.mode.take(rows, axis=0)

    def candidates(self, is_type: Bool) -> Bool:
        """Return the cells whose device type is set in the `is_type` lookup table."""
        mask = look_up(is_type, self.model)
        mask &= np.arange(self.columns.width) < self.columns.count.take(self.rows)[:, None]
        return mask

    def excluded_ids(self, use: Names, avoid: Names) -> Bool:
        """Return the cells whose device ID is excluded; computed once per inventory."""
        present = sorted_unique(self.inventory)
        table: Bool = np.zeros((len(present), self.columns.width), np.bool_)
        for index, code in enumerate(present.tolist()):
            if code >= 0:
                devices = self.columns.inventories.values[code].devices
                table[index, : len(devices)] = [
                    not uuid_ok(device.id, use=use, avoid=avoid) for device in devices
                ]
        rejected: Bool = table.take(np.searchsorted(present, self.inventory), axis=0)
        return rejected

    def per_device(self, value_of: Callable[[Device], int]) -> Int32:
        """Return a value for each cell, computed once per kind of node; it must not read IDs."""
        kinds = self.columns.kind.take(self.rows)
        present = sorted_unique(kinds)
        table: Int32 = np.zeros((len(present), self.columns.width), np.int32)
        for index, kind in enumerate(present.tolist()):
            if kind >= 0:
                values = _device_values(value_of, self.columns.kinds[kind])
                table[index, : len(values)] = values
        return table.take(present.searchsorted(kinds), axis=0)

    def unhealthy(self, code: int = checks.UNHEALTHY) -> Codes:
        """Return the initial check codes, which mark unhealthy devices."""
        healthy: Bool = self.columns.healthy.take(self.rows, axis=0)
        codes: Codes = ~healthy * _UINT8[code]
        return codes

    def check_slots(self, codes: Codes, *, is_mutex: bool) -> None:
        record_check(codes, self.slots_total <= self.slots_used, checks.SLOTS_TAKEN)
        record_check(codes, self.slots_total <= 0, checks.WITHOUT_SLOTS)
        if is_mutex:
            record_check(codes, self.slots_used > 0, checks.MUTEX_TAKEN)

    def requested_memory(self, memory_mib: int, pct: int) -> RequestedMemory:
        """Return the MiB requested of each cell. An amount overrides a percentage."""
        if memory_mib:
            return memory_mib
        if pct == PERCENT:
            return self.memory_total
        requested: Int64 = self.memory_total.astype(np.int64) * pct // PERCENT
        return requested

    def check_memory(self, codes: Codes, memory: RequestedMemory) -> None:
        record_check(codes, self.memory_total < memory, checks.MEMORY_TOO_SMALL)
        record_check(codes, self.memory_free < memory, checks.MEMORY_TAKEN)

    def check_cores(self, codes: Codes, cores: int, *, total: Int32 | int) -> None:
        """Record failed core checks, using `total` as each device's capacity."""
        used = self.cores_used
        record_check(codes, np.asarray(total < cores), checks.CORES_TOO_FEW)
        record_check(codes, (total - used) < cores, checks.CORES_TAKEN)
        if cores == PERCENT:
            whole = np.equal(total, PERCENT)
            record_check(codes, whole & (self.slots_used > 0), checks.EXCLUSIVE_TAKEN)
        if cores == 0:
            record_check(codes, np.not_equal(total, 0) & (used == total), checks.COMPUTE_TAKEN)


@lru_cache(maxsize=4096)
def _device_values(value_of: Callable[[Device], int], inventory: Inventory) -> Int32:
    return np.array([value_of(device) for device in inventory.devices], np.int32)


def lookup_table(flags: Sequence[bool]) -> Bool:
    """Build a lookup table with one flag per code."""
    # Never empty, so that the code 0 of cells without a device can be looked up.
    return np.array(flags or [False], np.bool_)


def look_up(flags: Bool, cells: Int32) -> Bool:
    """Return the flag of each cell's code."""
    result: Bool = flags.take(cells)
    return result


def count_per_row(cells: Bool) -> Float32:
    """Count the true cells of each row. A dot product is much faster than a sum here."""
    return dot(cells.astype(np.float32), _ones(cells.shape[1]))


@lru_cache(maxsize=64)
def _ones(width: int) -> Float32:
    return np.ones(width, np.float32)


def record_check(codes: Codes, is_rejected: Bool, code: int) -> None:
    """Record a failed check, unless an earlier one (a higher code) already failed."""
    np.maximum(codes, np.multiply(is_rejected, _UINT8[code]), out=codes)


def finalize_results(
    results: DeviceResults, is_candidate: Bool, node_checks: Sequence[tuple[Bool, int]]
) -> None:
    """Mark non-candidate cells and apply node-level rejections, of which the last wins."""
    record_check(results.codes, ~is_candidate, ABSENT)
    for rejected, code in node_checks:
        if rejected.any():
            results.codes[rejected] = code
            results.fits[rejected] = False
            results.is_exact[rejected] = True


def reject_mode(results: DeviceResults, is_unsuitable: Bool, is_candidate: Bool) -> None:
    """Reject the rows in which any candidate cannot be shared as the request needs."""
    rejected: Bool = count_per_row(is_unsuitable & is_candidate) > 0
    record_check(results.codes, rejected[:, None] & is_candidate, checks.NODE_MODE)
    results.fits[rejected] = False
    results.is_exact[rejected] = True


def merge_results(earlier: DeviceResults, later: DeviceResults) -> DeviceResults:
    """Combine two results; rejections in `earlier` take precedence."""
    return DeviceResults(
        fits=earlier.fits & later.fits,
        is_exact=earlier.is_exact & (later.is_exact | ~earlier.fits),
        codes=np.where(earlier.fits[:, None], later.codes, earlier.codes),
    )
