"""Chooses chips by module.

Modules follow the registered index: chips 0 and 1, 2 and 3, and so on.
"""

from collections.abc import Sequence
from functools import lru_cache

from springtide.engine.devices.trial import INVENTORIES_MAX
from springtide.model.device import Device, Inventory

_MODULE_SIZE = 2


def whole_modules(devices: Sequence[Device], passing: Sequence[int], count: int) -> list[int]:
    """Take complete modules in index order, until there are `count` chips or none is left."""
    modules: dict[int, list[int]] = {}
    for position in passing:
        modules.setdefault(devices[position].index // _MODULE_SIZE, []).append(position)
    picked: list[int] = []
    for _, module in sorted(modules.items()):
        if len(picked) < count and len(module) == _MODULE_SIZE:
            picked += module
    return picked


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
    positions = list(range(len(inventory.devices)))
    for module in modules.values():
        if len(module) == _MODULE_SIZE:
            positions[module[0]], positions[module[1]] = module[1], module[0]
    return tuple(positions)
