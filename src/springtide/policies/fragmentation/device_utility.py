"""The utility of each device state: which shapes fit, and how much is free.

Amounts are in thousandths of a device: the mean of memory and cores, or memory alone if no shape
requests cores. Slots constrain the fit but have no value of their own. All values are integers, so
sums do not depend on their order.
"""

from collections.abc import Mapping, Sequence
from typing import Final

import numpy as np
import numpy.typing as npt

from springtide.engine.devices.family import DevicePortion, PodDeviceRequest
from springtide.model.columns import Bool, Float64, Int32, Int64, Rows, grow_array, sorted_unique
from springtide.policies.fragmentation.device_states import (
    REQUESTS_MAX,
    DeviceStateKey,
    DeviceStateTable,
)
from springtide.policies.fragmentation.shapes import RequestShape

MILLI: Final = 1000
UNUSABLE_RANK: Final = 2**62
"""The rank of a device that the request does not fit."""

_UNKNOWN: Final = -(2**62)

Float32 = npt.NDArray[np.float32]


class DeviceUtility:
    """The device states of one family, evaluated against a set of shapes.

    `amounts` is [states, 2 * shapes + 1]: per shape whether it fits, then per shape the free amount
    if it fits, and last the free amount. `weight` is the total of all shapes.
    """

    def __init__(self, states: DeviceStateTable, shapes: Sequence[RequestShape]) -> None:
        self.states = states
        self.width = len(shapes)
        self.weights: Float64 = np.array([shape.weight for shape in shapes], np.float64)
        self.weight = sum(shape.weight for shape in shapes)
        self._requests = [shape.request_for(states.family.name) for shape in shapes]
        self._has_cores: list[bool] = []
        self._counts: Float32 = np.zeros((0, self.width), np.float32)
        self._needs: Float32 = np.zeros((0, self.width), np.float32)
        self._bounds: tuple[_MixTable, _MixTable] = (
            _MixTable(self._counts),
            _MixTable(self._needs),
        )
        self._mix_count = 0
        self._compatible: Bool = np.zeros((0, self.width), np.bool_)
        self._memory: Int64 = np.zeros((0, self.width), np.int64)
        self._cores: Int64 = np.zeros((0, self.width), np.int64)
        self._state_count = 0
        self._ranks: dict[PodDeviceRequest, Int64] = {}
        self._moves: dict[PodDeviceRequest, tuple[dict[int, int], dict[int, int]]] = {}
        self.amounts: Float32 = np.zeros((64, 2 * self.width + 1), np.float32)
        self._fragmentation: Int64 = np.zeros(64, np.int64)
        self.refresh()

    def refresh(self) -> None:
        """Evaluate the states added since the last call."""
        states = self.states
        while len(self._has_cores) < len(states.kinds.values):
            self._add_kind(len(self._has_cores))
        if self._state_count == len(states.interner.values):
            return
        new_states = states.interner.values[self._state_count :]
        self._state_count = len(states)
        if len(states) > len(self._fragmentation):
            self.amounts = grow_array(self.amounts, 2 * len(states))
            self._fragmentation = grow_array(self._fragmentation, 2 * len(states))
        self._evaluate_states(slice(len(states) - len(new_states), len(states)), new_states)

    def ranks(self, codes: Int32, request: PodDeviceRequest) -> Int64:
        """Rank devices by added fragmentation; ties go to the fullest."""
        table = self._ranks.get(request)
        if table is None or len(table) < len(self.states):
            table = self._grow_ranks(request, table)
        ranks = table.take(codes)
        if np.count_nonzero(ranks == _UNKNOWN):
            missing = sorted_unique(codes[ranks == _UNKNOWN].ravel())
            table[missing] = self.moves(missing.tolist(), request)[0]
            ranks = table.take(codes)
        return ranks

    def moves(
        self, codes: Sequence[int], request: PodDeviceRequest
    ) -> tuple[list[int], Mapping[int, int]]:
        """Return the ranks of a few devices, and their states after allocation by code."""
        ranks, after = self._moves.get(request) or self._new_moves(request)
        try:
            return [ranks[code] for code in codes], after
        except KeyError:
            missing = [code for code in dict.fromkeys(codes) if code not in ranks]
        after.update((code, self.states.allocate(code, request)) for code in missing)
        self.refresh()
        ranks.update((code, self._rank(code, after[code])) for code in missing)
        return [ranks[code] for code in codes], after

    def _new_moves(self, request: PodDeviceRequest) -> tuple[dict[int, int], dict[int, int]]:
        if len(self._moves) >= REQUESTS_MAX:
            self._moves.clear()
        return self._moves.setdefault(request, ({}, {}))

    def _grow_ranks(self, request: PodDeviceRequest, table: Int64 | None) -> Int64:
        if len(self._ranks) >= REQUESTS_MAX:
            self._ranks.clear()
        grown = np.full(2 * len(self.states), _UNKNOWN, np.int64)
        if table is not None:
            grown[: len(table)] = table
        self._ranks[request] = grown
        return grown

    def _rank(self, code: int, after: int) -> int:
        if after == code:
            return UNUSABLE_RANK
        added: int = self._fragmentation.item(after) - self._fragmentation.item(code)
        return added * (MILLI + 1) + int(self.amounts.item(code, -1))

    def _add_kind(self, kind: int) -> None:
        device = self.states.kinds.values[kind]
        portions = [
            None if request is None else self.states.portion(request, kind)
            for request in self._requests
        ]
        requested = [DevicePortion(count=1) if portion is None else portion for portion in portions]
        self._has_cores.append(any(portion.cores for portion in requested))
        needs = [
            0
            if portion is None
            else portion.count * self._milli(kind, portion.memory_mib, portion.cores)
            for portion in portions
        ]
        compatible = [portion is not None and device.is_healthy for portion in portions]
        counts = [0 if portion is None else portion.count for portion in portions]
        self._counts = np.vstack([self._counts, np.array([counts], np.float32)])
        self._needs = np.vstack([self._needs, np.array([needs], np.float32)])
        self._compatible = np.vstack([self._compatible, np.array([compatible], np.bool_)])
        self._memory = np.vstack([self._memory, [[portion.memory_mib for portion in requested]]])
        self._cores = np.vstack([self._cores, [[portion.cores for portion in requested]]])

    def bounds(self, mix: Int32, rows: Rows) -> tuple[Float32, Float32]:
        """Return the device count and total amount that each shape needs on these rows."""
        counts, needs = self._mix_tables()
        return counts.of(mix, rows), needs.of(mix, rows)

    def bounds_of(self, mix: int) -> tuple[Float32, Float32]:
        """Like `bounds`, for one mix."""
        counts, needs = self._mix_tables()
        return counts.by_mix[mix], needs.by_mix[mix]

    def _mix_tables(self) -> tuple[_MixTable, _MixTable]:
        if self._mix_count < len(self.states.mixes):
            self.refresh()
            self._mix_count = len(self.states.mixes)
            kinds = [list(mix) for mix in self.states.mixes.values]
            counts = np.array([self._counts[mix].max(axis=0, initial=0) for mix in kinds])
            needs = np.array([self._needs[mix].max(axis=0, initial=0) for mix in kinds])
            self._bounds = _MixTable(counts), _MixTable(needs)
        return self._bounds

    def on_idle_devices(self, kinds: int) -> tuple[Bool, Float32, Float32]:
        """Return [kinds, shapes] arrays: whether a shape fits, its device count and its amount."""
        devices = self.states.kinds.values[:kinds]
        memory, cores = np.array([(device.memory_mib, device.cores) for device in devices]).T[
            :, :, None
        ]
        fits = (
            self._compatible[:kinds]
            & (self._memory[:kinds] <= memory)
            & (self._cores[:kinds] <= cores)
        )
        return fits, self._counts[:kinds], self._needs[:kinds]

    def _evaluate_states(self, span: slice, new_states: Sequence[DeviceStateKey]) -> None:
        devices = [self.states.kinds.values[kind] for kind, *_ in new_states]
        kinds = np.array([kind for kind, *_ in new_states], np.intp)
        remaining = [
            (device.memory_mib - memory_mib, device.cores - cores, device.slots - slots)
            for device, (_, slots, memory_mib, cores) in zip(devices, new_states, strict=True)
        ]
        free = np.array(
            [
                self._milli(kind, memory_mib, cores) if device.is_healthy else 0
                for device, kind, (memory_mib, cores, _) in zip(
                    devices, kinds.tolist(), remaining, strict=True
                )
            ],
            np.int64,
        )
        memory, cores, slots = np.array(remaining, np.int64).T[:, :, None]
        serves = self._compatible[kinds] & (self._memory[kinds] <= memory)
        serves &= (self._cores[kinds] <= cores) & (slots > 0)
        amounts = self.amounts[span]
        amounts[:, : self.width] = serves
        amounts[:, self.width : -1] = serves * free[:, None]
        amounts[:, -1] = free
        self._fragmentation[span] = free * (self.weight - (serves @ self.weights).astype(np.int64))

    def _milli(self, kind: int, memory_mib: int, cores: int) -> int:
        """Convert memory and cores to thousandths of a device."""
        device = self.states.kinds.values[kind]
        memory = MILLI * max(memory_mib, 0) // max(device.memory_mib, 1)
        if not self._has_cores[kind]:
            return memory
        return (memory + MILLI * max(cores, 0) // max(device.cores, 1)) // 2


class _MixTable:
    """A value per mix and shape; 0 where the mix cannot serve the shape.

    Zeros are irrelevant, so one row is broadcast if all other values agree, as they usually do.
    """

    def __init__(self, by_mix: Float32) -> None:
        self.by_mix = by_mix
        common: Float32 = by_mix.max(axis=0, initial=0)
        self._common = common if ((by_mix == 0) | (by_mix == common)).all() else None

    def of(self, mix: Int32, rows: Rows) -> Float32:
        """Return the values for these rows; `mix` covers all ledger rows."""
        return self.by_mix.take(mix.take(rows), axis=0) if self._common is None else self._common
