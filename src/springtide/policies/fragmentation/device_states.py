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
        self.known: Interner[DeviceStateKey] = Interner(((0, 0, 0, 0),))
        self.code = self.known.code
        self._values = self.known.values
        self._kinds_in: dict[Inventory, tuple[tuple[int, ...], int]] = {}
        self._after: dict[PodDeviceRequest, Int32] = {}
        self._portions: dict[tuple[PodDeviceRequest, int], DevicePortion | None] = {}
        self._counts: dict[PodDeviceRequest, tuple[Int32, bool]] = {}

    def __len__(self) -> int:
        return len(self._values)

    def kinds_in(self, inventory: Inventory) -> tuple[tuple[int, ...], int]:
        """Return the kinds of a node's devices, and their mix."""
        known = self._kinds_in.get(inventory)
        if known is None:
            if len(self._kinds_in) >= INVENTORIES_MAX:
                self._kinds_in.clear()
            kinds = tuple(map(self.kinds.code, map(_without_name, inventory.devices)))
            mix = self.mixes.code(tuple(sorted(set(kinds))))
            known = self._kinds_in[inventory] = kinds, mix
        return known

    def codes(self, view: DeviceView) -> tuple[int, ...]:
        """Return the states of one node's devices."""
        kinds, _ = self.kinds_in(view.but_for_ids)
        uses = view.uses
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

    def portion(self, ask: PodDeviceRequest, kind: int) -> DevicePortion | None:
        """Return what a request takes of a kind of device, or None if it cannot use it."""
        if (ask, kind) not in self._portions:
            if len(self._portions) >= INVENTORIES_MAX:
                self._portions.clear()
            self._portions[ask, kind] = self.family.portion(ask, self.kinds.values[kind])
        return self._portions[ask, kind]

    def is_for_one(self, ask: PodDeviceRequest) -> bool:
        """Return whether the request needs exactly one device of every kind."""
        return self._counted(ask)[1]

    def counts(self, ask: PodDeviceRequest) -> Int32:
        """Return the number of devices needed per mix: the maximum over its kinds."""
        return self._counted(ask)[0]

    def _counted(self, ask: PodDeviceRequest) -> tuple[Int32, bool]:
        """Return the counts, and whether all are one."""
        known = self._counts.get(ask)
        if known is None or len(known[0]) < len(self.mixes):
            if len(self._counts) >= REQUESTS_MAX:
                self._counts.clear()
            portions = [self.portion(ask, kind) for kind in range(len(self.kinds))]
            by_kind = [1 if each is None else each.count for each in portions]
            mixes = self.mixes.values
            counts = np.array(
                [max([1, *(by_kind[kind] for kind in mix)]) for mix in mixes], np.int32
            )
            known = self._counts[ask] = counts, bool((counts == 1).all())
        return known

    def after(self, codes: Int32, ask: PodDeviceRequest) -> Int32:
        """Return each device's state after allocation, unchanged if it does not fit."""
        known = self._after.get(ask)
        if known is None or len(known) < len(self._values):
            known = self._longer(ask, known)
        found = known.take(codes)
        if np.count_nonzero(found == _UNKNOWN):
            for code in sorted_unique(codes[found == _UNKNOWN].ravel()).tolist():
                known[code] = self.allocate(code, ask)
            found = known.take(codes)
        return found

    def _longer(self, ask: PodDeviceRequest, known: Int32 | None) -> Int32:
        if len(self._after) >= REQUESTS_MAX:
            self._after.clear()
        longer = np.full(2 * len(self), _UNKNOWN, np.int32)
        if known is not None:
            longer[: len(known)] = known
        self._after[ask] = longer
        return longer

    def allocate(self, code: int, ask: PodDeviceRequest) -> int:
        """Like `after`, for one device."""
        kind, slots, memory_mib, cores = state = self._values[code]
        device = self.kinds.values[kind]
        portion = self.portion(ask, kind) if code else None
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


def _without_name(device: Device) -> Device:
    return replace(device, id="", index=0, numa=0, links=(), network=None, status=())
