"""Converts an allocation to the ledger's per-card usage.

A card with unknown MIG instances must not look free. It counts as unhealthy while a pod holds it
without a valid reservation, or with one although the card is not in MIG mode.
"""

from collections.abc import Iterator, Sequence
from functools import lru_cache

from springtide.engine.devices.charges import positions, share_of
from springtide.engine.devices.peak_usage import DeviceCharge, collapse
from springtide.model.device import Allocation, DeviceGrant, DeviceShare, Inventory, MigPlacement
from springtide.vendors.nvidia import mig

_WITHOUT_MIG = "hami-core"

Reserved = dict[str, list[MigPlacement]]


def shares_of(allocation: Allocation, inventory: Inventory) -> tuple[DeviceShare, ...]:
    """Return the shares of this allocation; cards that the node does not have are left out."""
    match allocation.containers:
        case ((grant,),) if grant.mig_placement is None and not allocation.unclaimed:
            return _single_grant(grant, inventory)
    reserved = _reserved(allocation)
    charges = collapse(allocation.containers, allocation.init_count, allocation.sidecars)
    if not reserved:
        return _without_reservations(charges, inventory)
    shares = [share for charge in charges for share in _charged(charge, inventory, reserved)]
    shares.extend(_extra_reservation_shares(reserved, inventory))
    return tuple(shares)


def _single_grant(grant: DeviceGrant, inventory: Inventory) -> tuple[DeviceShare, ...]:
    """Handle the usual case, which needs no peak over containers."""
    shares: tuple[DeviceShare, ...] = ()
    device_id = grant.device_id
    # For one ID, a scan is cheaper than hashing the inventory to find its index.
    for position, device in enumerate(inventory.devices):
        if device.id == device_id:
            shares += _interned_share(position, grant.memory_mib, grant.cores, device.mode)
    return shares


@lru_cache(maxsize=4096)
def _interned_share(position: int, memory_mib: int, cores: int, mode: str) -> tuple[DeviceShare]:
    share = DeviceShare(
        position=position,
        memory_mib=max(memory_mib, 0),
        cores=max(cores, 0),
        is_opaque=mode == mig.MODE,
    )
    return (share,)


def _without_reservations(
    charges: Sequence[DeviceCharge], inventory: Inventory
) -> tuple[DeviceShare, ...]:
    positions_by_id = positions(inventory)
    return tuple(
        [
            share_of(charge, position, is_opaque=inventory.devices[position].mode == mig.MODE)
            for charge in charges
            for position in positions_by_id.get(charge.device_id, ())
        ]
    )


def _reserved(allocation: Allocation) -> Reserved:
    reserved: Reserved = {}
    for container in allocation.containers:
        for grant in container:
            if grant.mig_placement is not None:
                reserved.setdefault(grant.device_id, []).append(grant.mig_placement)
    for device_id, placement in allocation.unclaimed:
        reserved.setdefault(device_id, []).append(placement)
    return reserved


def _charged(
    charge: DeviceCharge, inventory: Inventory, reserved: Reserved
) -> Iterator[DeviceShare]:
    placements = reserved.get(charge.device_id, [])
    for position in positions(inventory).get(charge.device_id, ()):
        device = inventory.devices[position]
        occupied: tuple[MigPlacement, ...] = ()
        if placements and device.mode != _WITHOUT_MIG:
            occupied = (placements.pop(0),)
        is_unknown = bool(placements) if device.mode == _WITHOUT_MIG else device.mode == mig.MODE
        yield DeviceShare(
            position=position,
            slots=charge.slots,
            memory_mib=charge.memory_mib,
            cores=charge.cores,
            occupied=occupied,
            is_opaque=is_unknown and not occupied,
        )


def _extra_reservation_shares(reserved: Reserved, inventory: Inventory) -> Iterator[DeviceShare]:
    """Yield shares for the reservations beyond the first of each card."""
    for device_id, placements in reserved.items():
        if not placements:
            continue
        matches = positions(inventory).get(device_id, ())
        position = matches[0] if matches else None
        if position is None:
            yield from _closed_mig_cards(inventory)
        elif inventory.devices[position].mode == mig.MODE:
            yield DeviceShare(position=position, slots=0, occupied=tuple(placements))
        else:
            yield DeviceShare(position=position, slots=0, is_opaque=True)


def _closed_mig_cards(inventory: Inventory) -> Iterator[DeviceShare]:
    for position, device in enumerate(inventory.devices):
        if device.mode == mig.MODE:
            yield DeviceShare(position=position, slots=0, is_opaque=True)
