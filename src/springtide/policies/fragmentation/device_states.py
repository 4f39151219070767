"""Interned device states; a cluster has far fewer states than devices.

A kind is a device's registration without its identity and topology. A state adds the used slots,
memory and cores. Codes do not depend on the request distribution, and remain valid until the table
is reset.
"""

from collections.abc import Iterable, Sequence
from typing import Final

import numpy as np
from msgspec.structs import replace

from springtide.engine.devices.family import DeviceFamily, DevicePortion, PodDeviceRequest
from springtide.model.columns import Int32, Interner, sorted_unique
from springtide.model.device import Device, DeviceView, Inventory

REQUESTS_MAX: Final = 1_024
INVENTORIES_MAX: Final = 65_536
NO_DEVICE: Final = 0
"""The code of an empty cell or an unusable device."""

_UNKNOWN: Final = -1

DeviceStateKey = tuple[int, int, int, int]
"""A kind of device, and its slots, memory and cores in use."""


class DeviceStateTable:
    """The device states of one family, and their transitions on allocation.

    `mixes` interns the sets of kinds found on nodes; code 0 is a node without devices.
    """

    def __init__(self, family: DeviceFamily) -> None:
        self.family = family
        self.kinds: Interner[Device] = Interner((Device(id=""),))
        self.mixes: Interner[tuple[int, ...]] = Interner(((),))
        self.interner: Interner[DeviceStateKey] = Interner(((0, 0, 0, 0),))
        self.code = self.interner.code
        self._values = self.interner.values
        self._inventory_kinds: dict[Inventory, tuple[tuple[int, ...], int]] = {}
        self._transitions: dict[PodDeviceRequest, Int32] = {}
        self._portions: dict[tuple[PodDeviceRequest, int], DevicePortion | None] = {}
        self._counts: dict[PodDeviceRequest, tuple[Int32, bool]] = {}

    def __len__(self) -> int:
        return len(self._values)

    def kinds_in(self, inventory: Inventory) -> tuple[tuple[int, ...], int]:
        """Return the kinds of a node's devices, and their mix."""
        cached = self._inventory_kinds.get(inventory)
        if cached is None:
            if len(self._inventory_kinds) >= INVENTORIES_MAX:
                self._inventory_kinds.clear()
            kinds = tuple(map(self.kinds.code, map(_without_identity, inventory.devices)))
            mix = self.mixes.code(tuple(sorted(set(kinds))))
            cached = self._inventory_kinds[inventory] = kinds, mix
        return cached

    def codes(self, view: DeviceView) -> tuple[int, ...]:
        """Return the states of one node's devices."""
        kinds, _ = self.kinds_in(view.cache_key)
        uses = view.usages
        states = [
            (kind, use.slots, use.memory_mib, use.cores)
            for kind, use in zip(kinds, uses, strict=True)
        ]
        return self.codes_of(states, [use.opaque for use in uses])

    def codes_of(self, states: Iterable[DeviceStateKey], opaque: Sequence[int]) -> tuple[int, ...]:
        """Intern the states of one node's devices; those with opaque shares are unusable."""
        codes = tuple(map(self.code, states))
        if any(opaque):
            return tuple([NO_DEVICE if opaque[cell] else code for cell, code in enumerate(codes)])
        return codes

    def portion(self, request: PodDeviceRequest, kind: int) -> DevicePortion | None:
        """Return what a request takes of a kind of device, or None if it cannot use it."""
        if (request, kind) not in self._portions:
            if len(self._portions) >= INVENTORIES_MAX:
                self._portions.clear()
            self._portions[request, kind] = self.family.portion(request, self.kinds.values[kind])
        return self._portions[request, kind]

    def needs_one_device(self, request: PodDeviceRequest) -> bool:
        """Return whether the request needs exactly one device of every kind."""
        return self._cached_counts(request)[1]

    def counts(self, request: PodDeviceRequest) -> Int32:
        """Return the number of devices needed per mix: the maximum over its kinds."""
        return self._cached_counts(request)[0]

    def _cached_counts(self, request: PodDeviceRequest) -> tuple[Int32, bool]:
        """Return the counts, and whether all are one."""
        cached = self._counts.get(request)
        if cached is None or len(cached[0]) < len(self.mixes):
            if len(self._counts) >= REQUESTS_MAX:
                self._counts.clear()
            portions = [self.portion(request, kind) for kind in range(len(self.kinds))]
            by_kind = [1 if portion is None else portion.count for portion in portions]
            mixes = self.mixes.values
            counts = np.array(
                [max([1, *(by_kind[kind] for kind in mix)]) for mix in mixes], np.int32
            )
            cached = self._counts[request] = counts, bool((counts == 1).all())
        return cached

    def after(self, codes: Int32, request: PodDeviceRequest) -> Int32:
        """Return each device's state after allocation, unchanged if it does not fit."""
        table = self._transitions.get(request)
        if table is None or len(table) < len(self._values):
            table = self._grow_transitions(request, table)
        results = table.take(codes)
        if np.count_nonzero(results == _UNKNOWN):
            for code in sorted_unique(codes[results == _UNKNOWN].ravel()).tolist():
                table[code] = self.allocate(code, request)
            results = table.take(codes)
        return results

    def _grow_transitions(self, request: PodDeviceRequest, table: Int32 | None) -> Int32:
        if len(self._transitions) >= REQUESTS_MAX:
            self._transitions.clear()
        grown = np.full(2 * len(self), _UNKNOWN, np.int32)
        if table is not None:
            grown[: len(table)] = table
        self._transitions[request] = grown
        return grown

    def allocate(self, code: int, request: PodDeviceRequest) -> int:
        """Like `after`, for one device."""
        kind, slots, memory_mib, cores = state = self._values[code]
        device = self.kinds.values[kind]
        portion = self.portion(request, kind) if code else None
        if portion is None or not _fits(device, state, portion):
            return code
        return self.code((kind, slots + 1, memory_mib + portion.memory_mib, cores + portion.cores))


def _fits(device: Device, state: DeviceStateKey, portion: DevicePortion) -> bool:
    _, slots, memory_mib, cores = state
    return (
        slots < device.slots
        and memory_mib + portion.memory_mib <= device.memory_mib
        and cores + portion.cores <= device.cores
    )


def _without_identity(device: Device) -> Device:
    return replace(device, id="", index=0, numa=0, links=(), network=None, status=())
