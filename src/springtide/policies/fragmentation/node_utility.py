"""The utility of each node's free devices, updated incrementally from the ledger.

A shape can use the free capacity of the devices that it fits, provided the node has enough devices
and CPU for one pod. If CPU runs out first, a small fraction of the stranded capacity counts as
lost: CPU for 2.5 pods reaches 2.5 times a pod's device request. The fraction is small because,
under churn, nodes saved for pods that never arrive stay idle. Host memory is ignored for the same
reason.

All products are exact in double precision, so sums do not depend on the order or number of rows.
"""

from bisect import bisect_right
from functools import lru_cache, partial
from typing import Final

import numpy as np

from springtide.base.resource_names import CPU
from springtide.engine.devices.family import PodDeviceRequest
from springtide.engine.placement.classes import PodClass
from springtide.model.columns import Float32, Float64, Int32, Int64, Rows, grow_array, sorted_unique
from springtide.model.device_columns import DeviceColumns
from springtide.model.ledger import Ledger
from springtide.policies.fragmentation.device_states import NO_DEVICE
from springtide.policies.fragmentation.device_utility import MILLI, DeviceUtility
from springtide.policies.fragmentation.shapes import RequestShape

CPU_INDEX: Final = 1
"""The fixed index of CPU in a ledger's resource columns."""
PARTS: Final = 16
"""Losses are counted in 1/PARTS of a device thousandth, times the shape weights.

One part accounts for capacity stranded by CPU. With none, long-running pods pack worse; with four,
a cluster with churn rejects several times as much demand.
"""
GROUPED_ROWS_MIN: Final = 24
"""From this many rows on, array operations are cheaper than scoring each row by itself."""
SHARE_MIN_MILLI: Final = 100
"""Smaller shares count as this one, so that a few tiny pods do not outweigh all others."""
DEVICE_COUNT_EXPONENT: Final = 0.25
"""A higher value keeps more nodes empty for multi-device pods, but packs a full cluster worse."""
SCARCITY_EXPONENT: Final = 1.5
SCARCITY_MAX: Final = 256
RESOLUTION: Final = 256
"""Weights are multiples of 1/RESOLUTION, so that floating-point sums are exact."""
CACHE_ENTRIES: Final = 4_096
"""Entries per cache. The largest take about 1 KiB."""
_NO_CPU: Final = 0.5
"""Less than any request, but positive, so that it can be divided by."""

NodeDevices = tuple[int, tuple[int, ...]]
"""A node's mix, and the state code of each device."""


class NodeStateCache:
    """The utility of single nodes, cached by their state, for fixed shapes and weights.

    A placement usually leaves one or two feasible rows to rescore, for which the overhead of array
    operations far exceeds the arithmetic. Results equal those of `NodeUtility.gains`.
    """

    def __init__(self, utility: DeviceUtility, shape_cpu: Float32, weights: Float64) -> None:
        cached = lru_cache(CACHE_ENTRIES)
        usable = cached(partial(_usable, utility))
        needs = cached(partial(_needs, utility))
        # Shapes whose CPU request exceeds the free CPU get no weight.
        levels = sorted(set(shape_cpu.tolist()))
        column_cpu = np.concatenate([shape_cpu, shape_cpu, [_NO_CPU]], dtype=np.float32)
        by_level = [weights * (column_cpu <= level) for level in (_NO_CPU, *levels)]

        def value(devices: NodeDevices, cpu_milli: int) -> float:
            mix, codes = devices
            amounts = max(cpu_milli, _NO_CPU) / column_cpu
            amounts *= needs(mix)
            np.floor(amounts, amounts)
            np.minimum(amounts, usable(mix, *sorted(codes)), out=amounts)
            return float(amounts.dot(by_level[bisect_right(levels, cpu_milli)]))

        self.value = cached(value)
        """Returns the weighted utility of a node's devices, given its free CPU."""
        self.allocated = cached(partial(_allocated, utility))
        """Returns a node's devices after allocating a request."""


def _allocated(
    utility: DeviceUtility, devices: NodeDevices, request: PodDeviceRequest
) -> NodeDevices:
    mix, codes = devices
    ranks, transitions = utility.moves(codes, request)
    after = list(codes)
    for cell in sorted(range(len(codes)), key=ranks.__getitem__)[
        : utility.states.counts(request)[mix]
    ]:
        after[cell] = transitions[codes[cell]]
    return mix, tuple(after)


def _usable(utility: DeviceUtility, mix: int, *codes: int) -> Float32:
    """Return the amount for each weight, given unlimited CPU."""
    utility.refresh()
    amounts: Float32 = np.add.reduce(utility.amounts.take(codes, axis=0))
    fitting, usable = amounts[: utility.width], amounts[utility.width : -1]
    usable *= fitting >= utility.bounds_of(mix)[0]
    fitting[:] = usable
    return amounts


def _needs(utility: DeviceUtility, mix: int) -> Float32:
    """Return the amount that one pod reaches, for each weight. CPU limits only the first block."""
    unlimited = np.full(utility.width + 1, np.inf, np.float32)
    return np.concatenate([utility.bounds_of(mix)[1], unlimited])


class NodeUtility:
    """One family's devices on all nodes, evaluated against a set of shapes.

    Changed rows are read on demand: singly by `gain_of`, and into the arrays by `evaluate`.
    """

    def __init__(
        self, utility: DeviceUtility, shapes: tuple[RequestShape, ...], ledger: Ledger
    ) -> None:
        self._ledger = ledger
        self._columns = ledger.device_columns(utility.states.family.name)
        self._position = 0
        self._codes: Int32 = np.zeros((len(ledger.added_at), 1), np.int32)
        self._mix: Int32 = np.zeros(len(ledger.added_at), np.int32)
        self._kinds: Int32 = np.zeros_like(self._codes)
        # Idle rows with the same hardware share a group. Every other row has its own.
        self._groups: Int64 = np.zeros(len(ledger.added_at), np.int64)
        self._devices: dict[int, NodeDevices] = {}
        self._stale: set[int] = set()
        self.set_shapes(utility, shapes)

    def set_shapes(self, utility: DeviceUtility, shapes: tuple[RequestShape, ...]) -> None:
        """Re-evaluate all nodes for a new set of shapes."""
        self._utility = utility
        self._cpu: Float32 = np.array([shape.cpu_milli for shape in shapes], np.float32)
        self._amounts: Float32 = utility.amounts.take(self._codes, axis=0).sum(axis=1)
        self.weights = self._compute_weights()
        self._cache = NodeStateCache(utility, self._cpu, self.weights)

    def _compute_weights(self) -> Float64:
        """Return the weight of each column of `amounts`, for the ledger's current devices."""
        self._count = self._ledger.count
        supply = np.bincount(self._kinds[: self._count].ravel(), minlength=1)
        supply[NO_DEVICE] = 0
        weights, scarcity = shape_weights(self._utility, supply)
        scaled = weights * scarcity
        return np.concatenate([scaled, (PARTS - 1) * scaled, [-PARTS * weights.sum()]])

    def sync(self, columns: DeviceColumns) -> None:
        """Apply the ledger's changes since the last call."""
        ledger, self._columns = self._ledger, columns
        previous, self._position = self._position, ledger.changes.position
        if previous == self._position:
            return
        if len(self._codes) < len(ledger.added_at) or self._codes.shape[1] < columns.width:
            self._grow(len(ledger.added_at), columns.width)
        is_logged = previous >= ledger.changes.start
        changed = ledger.changes.entries(previous) if is_logged else range(ledger.count)
        self._stale.update(changed)
        for row in changed:
            self._devices.pop(row, None)
        if ledger.last_added_at >= previous:
            self._read_hardware(sorted({row for row in changed if row < ledger.count}))
        if ledger.last_added_at >= previous or ledger.count != self._count:
            weights = self._compute_weights()
            if not np.array_equal(weights, self.weights):
                self.weights = weights
                self._cache = NodeStateCache(self._utility, self._cpu, weights)

    def _grow(self, rows: int, width: int) -> None:
        self._codes = grow_array(grow_array(self._codes, rows), width, axis=1)
        self._kinds = grow_array(grow_array(self._kinds, rows), width, axis=1)
        self._groups = grow_array(self._groups, rows)
        self._mix = grow_array(self._mix, rows)
        self._amounts = grow_array(self._amounts, rows)

    def _hardware(self, row: int) -> tuple[tuple[int, ...], int]:
        """Return the kinds of a row's devices, and their mix."""
        kind = self._columns.kind.item(row)
        return ((), 0) if kind < 0 else self._utility.states.kinds_in(self._columns.kinds[kind])

    def _read_hardware(self, rows: list[int]) -> None:
        for row in rows:
            kinds, self._mix[row] = self._hardware(row)
            self._kinds[row] = self._padded(kinds)
        self._utility.refresh()

    def _padded(self, cells: tuple[int, ...]) -> tuple[int, ...]:
        width: int = self._codes.shape[1]
        return cells + (NO_DEVICE,) * (width - len(cells))

    def _read_devices(self, row: int) -> NodeDevices:
        kinds, mix = self._hardware(row)
        memory_mib, cores, slots, opaque = self._columns.used[:, row].tolist()
        states = zip(kinds, slots, memory_mib, cores, strict=False)
        codes = self._utility.states.codes_of(states, opaque) or (NO_DEVICE,)
        devices = self._devices[row] = mix, codes
        return devices

    def _update_arrays(self) -> None:
        """Recompute the array entries of the rows that have changed."""
        if not self._stale:
            return
        rows = np.fromiter(self._stale, np.intp)
        devices = [self._devices.get(row) or self._read_devices(row) for row in self._stale]
        self._stale.clear()
        codes = self._codes[rows] = np.array([self._padded(codes) for _, codes in devices])
        self._utility.refresh()
        self._amounts[rows] = self._utility.amounts.take(codes, axis=0).sum(axis=1)
        is_busy = self._columns.used.take(rows, axis=1).any(axis=(0, 2))
        self._groups[rows] = np.where(is_busy, -1 - rows, 1 + self._columns.kind.take(rows))

    def gain_of(
        self, row: int, request: PodDeviceRequest | None, free: int, cpu_milli: int
    ) -> float:
        """Return `gains` for placing a request on one row with this much `free` CPU."""
        cache = self._cache
        before = self._devices.get(row) or self._read_devices(row)
        after = before if request is None else cache.allocated(before, request)
        return cache.value(after, free - cpu_milli) - cache.value(before, free)

    def evaluate(self, rows: Rows, request: PodDeviceRequest | None, free: Float32) -> Float64:
        """Return `gains` for placing a request on each row, scoring identical idle nodes once."""
        self._update_arrays()
        keys = self._groups.take(rows) << 32 | free[0].view(np.uint32)
        distinct = sorted_unique(keys)
        inverse = distinct.searchsorted(keys)
        first = np.empty(len(distinct), np.intp)
        first[inverse] = np.arange(len(rows))
        rows = rows.take(first)
        gains: Float64 = self.gains(self.amounts(rows, request), rows, free[:, first]).take(inverse)
        return gains

    def amounts(self, rows: Rows, request: PodDeviceRequest | None) -> Float32:
        """Return node amounts before [0] and after [1] allocating the best devices."""
        self._update_arrays()
        amounts: Float32 = self._amounts.take((rows, rows), axis=0)
        if request is None:
            return amounts
        utility, codes, after = self._utility, self._codes.take(rows, axis=0), amounts[1]
        ranks = utility.ranks(codes, request)
        if utility.states.needs_one_device(request):
            cells = ranks.argmin(axis=1)
            cells += np.arange(0, codes.size, codes.shape[1])
            old = codes.take(cells)
            new = utility.states.after(old, request)
            utility.refresh()
            after -= utility.amounts.take(old, axis=0)
            after += utility.amounts.take(new, axis=0)
        else:
            self._allocate_several(after, rows, request, codes=codes, ranks=ranks)
        return amounts

    def _allocate_several(
        self, amounts: Float32, rows: Rows, request: PodDeviceRequest, *, codes: Int32, ranks: Int64
    ) -> None:
        """Update `amounts` for an allocation of the lowest-ranked devices."""
        utility = self._utility
        after = utility.states.after(codes, request)
        utility.refresh()
        counts = utility.states.counts(request).take(self._mix.take(rows))
        order = ranks.argsort(axis=1, kind="stable")
        is_picked = np.zeros(codes.shape, np.bool_)
        np.put_along_axis(is_picked, order, np.arange(codes.shape[1]) < counts[:, None], axis=1)
        amounts += utility.amounts.take(np.where(is_picked, after, codes), axis=0).sum(axis=1)
        amounts -= utility.amounts.take(codes, axis=0).sum(axis=1)

    def gains(self, amounts: Float32, rows: Rows, free: Float32) -> Float64:
        """Return the weighted reduction in fragmentation per node.

        `amounts` and the `free` CPU hold the values before and after placement. `amounts` is
        overwritten.
        """
        utility = self._utility
        counts, needs = utility.bounds(self._mix, rows)
        reachable, usable = amounts[..., : utility.width], amounts[..., utility.width : -1]
        cpu_limit: Float32 = free[..., None] / self._cpu
        is_enough = cpu_limit >= 1
        is_enough &= reachable >= counts
        cpu_limit *= needs
        np.floor(cpu_limit, out=cpu_limit)
        usable *= is_enough
        np.minimum(cpu_limit, usable, out=reachable)
        gains: Float64 = np.dot(amounts[1] - amounts[0], self.weights)
        return gains


def free_cpu_before_after(ledger: Ledger, rows: Rows, deltas: Int64) -> Float32:
    """Return free CPU as [2, nodes], in millicores so that float32 is exact."""
    resources = ledger.resources
    free = resources.allocatable[CPU_INDEX].take(rows)
    free -= resources.used[CPU_INDEX].take(rows)
    cases: Float32 = (free - deltas).astype(np.float32)
    np.maximum(cases, 0, out=cases)
    return cases


def cpu_deltas(pod_class: PodClass) -> Int64:
    """Return the CPU to subtract before (0) and after placing a pod."""
    return np.array([[0], [dict(pod_class.amounts).get(CPU, 0)]], np.int64)


def shape_weights(utility: DeviceUtility, supply: Int64) -> tuple[Float64, Float64]:
    """Return each shape's weight and scarcity factor, given the device count per kind.

    A shape's pod count is adjusted for its size, and for the scarcity of the devices that it can
    use. The exponents were tuned on the public trace, with other seeds than the reported results.

    The weights add up to about the pod count. Scarcity is 1 for a shape that fits all useful
    devices. It is a power of two, so that adding a node rarely invalidates cached scores.
    """
    fits, counts, needs = utility.on_idle_devices(len(supply))
    fits &= supply[:, None] > 0
    eligible = supply @ fits
    count = (counts * fits).max(axis=0, initial=1).astype(np.float64)
    share = np.where(eligible, (needs * fits).max(axis=0) / count, MILLI)
    # The same free capacity serves more pods of a smaller share.
    weights = utility.weights * count**DEVICE_COUNT_EXPONENT / np.maximum(share, SHARE_MIN_MILLI)
    weights = np.rint(weights / weights.sum() * utility.weight * RESOLUTION) / RESOLUTION
    ratio = np.where(eligible, supply @ fits.any(axis=1) / np.maximum(eligible, 1), 1)
    scarcity = np.exp2(np.rint(SCARCITY_EXPONENT * np.log2(ratio)))
    return weights, np.minimum(scarcity, SCARCITY_MAX)
