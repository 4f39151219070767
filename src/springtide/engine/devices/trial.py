"""Scratch device usage of one node while a pod's containers are allocated.

Each container is charged here, so that the next one sees it. Device order and checks are those of
HAMi's standard fit.
"""

from collections.abc import Callable, Sequence
from functools import lru_cache
from typing import Final, Self

import msgspec
from msgspec.structs import replace

from springtide.engine.devices import checks
from springtide.engine.devices.fast_filter import UsageCeiling
from springtide.engine.devices.order import DeviceSortValues, ranked_keys, sort_keys, sort_positions
from springtide.engine.devices.score import DeviceLoad, ScoreWeights, load_score
from springtide.model.device import Device, DeviceView, Inventory

INVENTORIES_MAX: Final = 16_384
PERCENT: Final = 100


class AddedUsage(msgspec.Struct, frozen=True, gc=False):
    """A container's request, added to a device's usage for scoring."""

    slots: int
    cores: int
    memory_mib: int


class DeviceTrial:
    """One node's devices and usage, including the pod's earlier containers."""

    __slots__ = (
        "_shared_devices", "cores", "devices", "inventory", "last_order", "memory_mib", "opaque", "ranks", "slots",
    )  # fmt: skip

    def __init__(self, view: DeviceView, ranks: tuple[int, ...] = ()) -> None:
        uses = view.usages
        self.ranks = ranks
        self.last_order: list[int] | None = None
        """The positions as last sorted, least preferred first. HAMi breaks later ties by this."""
        self.inventory = view.inventory
        self.devices = view.inventory.devices
        # Many nodes share these objects, so they are more likely to be in the CPU cache.
        self._shared_devices = view.cache_key.devices
        self.slots = [use.slots for use in uses]
        self.memory_mib = [use.memory_mib for use in uses]
        self.cores = [use.cores for use in uses]
        self.opaque = [use.opaque for use in uses]

    def __copy__(self) -> Self:
        """Return a trial that can be charged without changing this one."""
        clone = object.__new__(type(self))
        for name in (*DeviceTrial.__slots__, *self.__slots__):
            value = getattr(self, name)
            setattr(clone, name, value.copy() if isinstance(value, list) else value)
        return clone

    def order(
        self,
        policy: str,
        added: Callable[[Device], AddedUsage | None] | None,
        *,
        weights: ScoreWeights,
        numa_bind: bool,
        among: Sequence[int] | None = None,
    ) -> list[int]:
        """Return device positions, optionally limited to `among`, in the order to try.

        `added` returns the usage to add to a device for scoring, if any. The next call starts
        from this result, so only a pod's last container may leave out usable devices.
        """
        if self.ranks:
            keys = ranked_keys(numa_bind=numa_bind)
        else:
            keys = sort_keys(policy, numa_bind=numa_bind)
        positions = (self.last_order or range(len(self.devices))) if among is None else among
        devices = [self._shared_devices[position] for position in positions]
        loads = self._loads(positions, devices)
        if added is not None:
            loads = [
                _with_added(load, added(device))
                for load, device in zip(loads, devices, strict=True)
            ]
        sort_values = DeviceSortValues(
            score=[load_score(load, weights) for load in loads],
            numa=[device.numa for device in devices],
            slots=[self.slots[position] for position in positions],
            index=[device.index for device in devices],
            rank=[self.ranks[position] for position in positions] if self.ranks else (),
        )
        self.last_order = [positions[index] for index in sort_positions(sort_values, keys)]
        return self.last_order[::-1]

    def serving(self, ceilings: Sequence[UsageCeiling | None]) -> list[int]:
        """Return the positions of the devices whose use is below their ceilings."""
        return [
            position
            for position, ceiling in enumerate(ceilings)
            if ceiling is not None
            and self.memory_mib[position] <= ceiling.memory_mib
            and self.cores[position] <= ceiling.cores
            and self.slots[position] <= ceiling.slots
            and not self.opaque[position]
        ]

    def charge(self, position: int, *, memory_mib: int, cores: int) -> None:
        """Count one grant as used."""
        self.slots[position] += 1
        self.memory_mib[position] += memory_mib
        self.cores[position] += cores

    def check_slots(self, position: int, *, is_mutex: bool) -> int:
        """Return the code of the failed slot check, or 0."""
        slots, used = self.devices[position].slots, self.slots[position]
        if slots <= used:
            return checks.SLOTS_TAKEN if slots > 0 else checks.WITHOUT_SLOTS
        return checks.MUTEX_TAKEN if is_mutex and used > 0 else 0

    def check_memory(self, position: int, memory_mib: int) -> int:
        """Return the code of the failed memory check, or 0."""
        total = self.devices[position].memory_mib
        if total - self.memory_mib[position] >= memory_mib:
            return 0
        return checks.MEMORY_TOO_SMALL if total < memory_mib else checks.MEMORY_TAKEN

    def check_cores(self, position: int, cores: int, *, total: int) -> int:
        """Return the code of the failed core check, or 0; `total` is the capacity to assume."""
        used = self.cores[position]
        if total - used < cores:
            return checks.CORES_TOO_FEW if total < cores else checks.CORES_TAKEN
        if total == PERCENT and cores == PERCENT and self.slots[position] > 0:
            return checks.EXCLUSIVE_TAKEN
        return checks.COMPUTE_TAKEN if total != 0 and used == total and cores == 0 else 0

    def _loads(self, positions: Sequence[int], devices: Sequence[Device]) -> list[DeviceLoad]:
        slots, cores, memory_mib = self.slots, self.cores, self.memory_mib
        return [
            DeviceLoad(
                slots[i], device.slots, cores[i], device.cores, memory_mib[i], device.memory_mib
            )
            for i, device in zip(positions, devices, strict=True)
        ]


def _with_added(load: DeviceLoad, added: AddedUsage | None) -> DeviceLoad:
    if added is None:
        return load
    return replace(
        load,
        slots_used=load.slots_used + added.slots,
        cores_used=load.cores_used + added.cores,
        memory_used_mib=load.memory_used_mib + added.memory_mib,
    )


@lru_cache(maxsize=INVENTORIES_MAX)
def charged_positions(inventory: Inventory) -> tuple[int, ...]:
    """Map each position to the first one with the same ID, to which grants are charged."""
    first: dict[str, int] = {}
    for position, device in enumerate(inventory.devices):
        first.setdefault(device.id, position)
    return tuple(first[device.id] for device in inventory.devices)
