"""Converts allocations of slots, memory and cores to ledger shares."""

from collections.abc import Mapping
from functools import lru_cache

from springtide.engine.devices.peak_usage import DeviceCharge, collapse
from springtide.engine.devices.trial import INVENTORIES_MAX
from springtide.model.device import Allocation, DeviceShare, Inventory


def plain_shares(allocation: Allocation, inventory: Inventory) -> tuple[DeviceShare, ...]:
    """Return the shares of an allocation; devices that the node does not have are left out."""
    by_id = positions(inventory)
    return tuple(
        [
            share_of(charge, position)
            for charge in collapse(
                allocation.containers, allocation.init_count, allocation.sidecars
            )
            for position in by_id.get(charge.device_id, ())
        ]
    )


def share_of(charge: DeviceCharge, position: int, *, is_opaque: bool = False) -> DeviceShare:
    return DeviceShare(
        position=position,
        slots=charge.slots,
        memory_mib=charge.memory_mib,
        cores=charge.cores,
        is_opaque=is_opaque,
    )


@lru_cache(maxsize=INVENTORIES_MAX)
def positions(inventory: Inventory) -> Mapping[str, tuple[int, ...]]:
    """Map device IDs to positions. A duplicate ID has several."""
    by_id: dict[str, tuple[int, ...]] = {}
    for position, device in enumerate(inventory.devices):
        by_id[device.id] = (*by_id.get(device.id, ()), position)
    return by_id
