"""Chooses chips by module.

Modules follow the registered index: chips 0 and 1, 2 and 3, and so on.
"""

from collections.abc import Sequence
from functools import lru_cache

from springtide.engine.devices.trial import INVENTORIES_MAX
from springtide.model.device import Device, Inventory

_MODULE_SIZE = 2


def whole_modules(devices: Sequence[Device], collected: Sequence[int], count: int) -> list[int]:
    """Take complete modules in index order, until there are `count` chips or none is left."""
    modules: dict[int, list[int]] = {}
    for position in collected:
        modules.setdefault(devices[position].index // _MODULE_SIZE, []).append(position)
    taken: list[int] = []
    for _, module in sorted(modules.items()):
        if len(taken) < count and len(module) == _MODULE_SIZE:
            taken += module
    return taken


@lru_cache(maxsize=INVENTORIES_MAX)
def partners(inventory: Inventory) -> tuple[int, ...] | None:
    """Return each chip's module partner by position, or its own position without one.

    Returns None if a module has more than two chips, since pairing then depends on usage.
    """
    modules: dict[int, list[int]] = {}
    for position, device in enumerate(inventory.devices):
        modules.setdefault(device.index // _MODULE_SIZE, []).append(position)
    if any(len(module) > _MODULE_SIZE for module in modules.values()):
        return None
    found = list(range(len(inventory.devices)))
    for module in modules.values():
        if len(module) == _MODULE_SIZE:
            found[module[0]], found[module[1]] = module[1], module[0]
    return tuple(found)
