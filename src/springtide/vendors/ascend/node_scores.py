"""Node scores from device load and the network locality of the allocated chips."""

from collections.abc import Sequence
from functools import lru_cache
from typing import Final

import numpy as np
from msgspec import structs

from springtide.engine.devices.order import SPREAD
from springtide.engine.devices.standard_fit import candidate_positions
from springtide.engine.devices.trial import INVENTORIES_MAX
from springtide.model.columns import Float32, Int32, Rows, sorted_unique
from springtide.model.device import Allocation, DeviceView, Inventory, without_device_ids
from springtide.model.device_columns import DeviceColumns
from springtide.vendors.ascend.config import FAMILY_NAME, NETWORKED_PREFIX, ascend_chip
from springtide.vendors.ascend.fit import AscendFit
from springtide.vendors.ascend.request import AscendPodRequest
from springtide.vendors.ascend.topology import closeness

_CACHE_SIZE: Final = 16384
_SCALE: Final = 10.0
_NOTHING: Final = Inventory(FAMILY_NAME, ())


def scores(ask: AscendPodRequest, columns: DeviceColumns, rows: Rows, *, loads: Float32) -> Float32:
    """Return each row's score: the load, negated under spread, plus a network bonus."""
    is_spread = ask.node_policy == SPREAD
    signed = -loads if is_spread else loads
    if not any(ascend_chip(request.chip).is_networked for request in ask.all_requests()):
        return signed
    bonus = _closeness(ask, columns, rows)
    # HAMi 2.10 negates the bonus with the load, so that spread prefers the worse network.
    return signed - bonus if is_spread and ask.is_strict else signed + bonus


def _closeness(ask: AscendPodRequest, columns: DeviceColumns, rows: Rows) -> Float32:
    """Return each row's network bonus, simulating placement only where usage matters."""
    inventories: Int32 = columns.inventory.take(rows)
    present = sorted_unique(inventories)
    shapes = [
        _shape(columns.inventories.values[code]) if code >= 0 else _NOTHING
        for code in present.tolist()
    ]
    foreseen = [_constant_bonus(ask, shape) for shape in shapes]
    which = np.searchsorted(present, inventories)
    added: Float32 = np.array([each or 0.0 for each in foreseen], np.float32).take(which)
    depends = np.array([each is None for each in foreseen], np.bool_).take(which)
    if depends.any():
        left = np.flatnonzero(depends)
        found = [shapes[index] for index in which[left].tolist()]
        added[left] = _placement_bonuses(ask, columns, rows[left], found)
    return added


def _placement_bonuses(
    ask: AscendPodRequest, columns: DeviceColumns, rows: Rows, shapes: Sequence[Inventory]
) -> list[float]:
    """Return the bonuses by placing the pod once per distinct inventory and usage."""
    is_by_name = any(each.use_ids or each.avoid_ids for each in ask.all_requests())
    uses = np.concatenate(
        [
            cells.take(rows, axis=0)
            for cells in (columns.slots_used, columns.memory_used, columns.cores_used)
        ],
        axis=1,
    )
    known: dict[tuple[int, bytes], float] = {}
    values: list[float] = []
    for index, (row, shape) in enumerate(zip(rows.tolist(), shapes, strict=True)):
        key = (row if is_by_name else id(shape), uses[index].tobytes())
        value = known.get(key)
        if value is None:
            view = columns.view(row)
            assert view is not None
            known[key] = value = _placement_bonus(
                ask, view if is_by_name else structs.replace(view, inventory=shape)
            )
        values.append(value)
    return values


@lru_cache(maxsize=INVENTORIES_MAX)
def _shape(inventory: Inventory) -> Inventory:
    """Return the interned inventory without device IDs."""
    return _intern(without_device_ids(inventory))


@lru_cache(maxsize=INVENTORIES_MAX)
def _intern(shape: Inventory) -> Inventory:
    return shape


@lru_cache(maxsize=_CACHE_SIZE)
def _constant_bonus(ask: AscendPodRequest, inventory: Inventory) -> float | None:
    """Return the bonus if it is independent of the placement, or else None."""
    total = 0.0
    by_word: dict[str, list[int]] = {}
    for request in ask.all_requests():
        if ascend_chip(request.chip).is_networked:
            by_word.setdefault(request.chip.word, []).append(request.count)
    for word, counts in by_word.items():
        networks = {
            inventory.devices[position].network for position in candidate_positions(word, inventory)
        }
        if networks == {None} or not networks:
            continue
        if None in networks or (len(networks) > 1 and max(counts) > 1):
            return None
        total += len(counts)
    return _SCALE * total


@lru_cache(maxsize=_CACHE_SIZE)
def _placement_bonus(ask: AscendPodRequest, view: DeviceView) -> float:
    result = AscendFit(ask).place(view)
    return _SCALE * sum(_by_word(result, view.inventory)) if isinstance(result, Allocation) else 0.0


def _by_word(allocation: Allocation, inventory: Inventory) -> list[float]:
    """Sum locality over containers per chip type, skipping types with an unlinked chip."""
    network_of = {device.id: device.network for device in inventory.devices}
    networks: dict[str, list[list[int | None]]] = {}
    for grants in allocation.containers:
        for word in dict.fromkeys(grant.type for grant in grants):
            own = [network_of[grant.device_id] for grant in grants if grant.type == word]
            if word.startswith(NETWORKED_PREFIX):
                networks.setdefault(word, []).append(own)
    return [
        sum(closeness(own) for own in found)
        for found in networks.values()
        if not any(None in own for own in found)
    ]
