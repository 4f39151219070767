"""Vectorized device headroom, shared by all families.

A device accepts pods until its memory, cores or slots run out, independently of other devices.
Headroom is the sum over devices for single-device pods, and the number of complete sets for
multi-device pods.
"""

import copy
from typing import Final

import msgspec
import numpy as np

from springtide.engine.devices.cells import DeviceCells, RequestedMemory
from springtide.engine.devices.family import DeviceHeadroom
from springtide.model.columns import Bool, Int32, Int64, Rows
from springtide.model.device_columns import DeviceColumns

UNLIMITED: Final = np.iinfo(np.int32).max


class PerDeviceUsage(msgspec.Struct, frozen=True, kw_only=True):
    """One pod's usage per device. `cores_total` is the capacity to assume."""

    memory: RequestedMemory
    cores: int
    cores_total: Int32 | int


def unknown_headroom(columns: DeviceColumns, rows: Rows) -> DeviceHeadroom:
    """Return a result that requires sequential placement on every row."""
    zeros = np.zeros(len(rows), np.int64)
    return DeviceHeadroom(counts=zeros, is_known=np.zeros(len(rows), np.bool_), after=columns)


def pods_per_device(
    cells: DeviceCells, usage: PerDeviceUsage, accepts: Bool, *, is_mutex: bool
) -> Int64:
    """Return how many pods fit each device in `accepts`."""
    headroom: Int64 = (cells.slots_total - cells.slots_used).astype(np.int64)
    memory = np.maximum(usage.memory, 0)
    by_memory = cells.memory_free // np.maximum(memory, 1)
    np.minimum(headroom, np.where(memory > 0, by_memory, UNLIMITED), out=headroom)
    if usage.cores > 0:
        np.minimum(headroom, (usage.cores_total - cells.cores_used) // usage.cores, out=headroom)
    if is_mutex:
        np.minimum(headroom, 1, out=headroom)
    headroom *= accepts
    return headroom


def in_sets(per_device: Int64, accepts: Bool, *, size: int) -> tuple[Int64, Bool]:
    """Return pods per device for requests of `size` devices, and where that is exact.

    It is exact if each pod needs all accepting devices, or if each device fits one pod and none is
    left over.
    """
    count = accepts.sum(axis=1)
    in_full_sets = accepts.cumsum(axis=1) <= (count // size * size)[:, None]
    once = (accepts & in_full_sets).astype(np.int64)
    minimum = np.where(accepts, per_device, UNLIMITED).min(axis=1)
    takes_all: Bool = count == size
    is_even = (per_device <= 1).all(axis=1) & (count % size == 0)
    return np.where(takes_all[:, None], accepts * minimum[:, None], once), takes_all | is_even


def columns_after(
    columns: DeviceColumns, cells: DeviceCells, usage: PerDeviceUsage, added: Int64
) -> DeviceColumns:
    """Return a copy of the columns with `added` more pods on each device."""
    filled = copy.copy(columns)
    filled.used, filled.used_sums = columns.used.copy(), columns.used_sums.copy()
    filled.load = columns.load.copy()
    for plane, amount in enumerate((usage.memory, usage.cores, 1)):
        filled.used[plane, cells.rows] += (added * amount).astype(np.int32)
        filled.used_sums[plane, cells.rows] += (added * amount).sum(axis=1)
    filled.update_load(cells.rows)
    return filled
