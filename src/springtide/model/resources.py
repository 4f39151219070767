"""Resource lists as API quantities and as scheduler amounts.

`Resources` preserves the notation, which some device families depend on. `Amounts` matches
kube-scheduler's `Resource`: cpu in millicores and all else in base units, rounded away from zero.
"""

from collections.abc import Mapping
from functools import lru_cache
from typing import Final

from springtide.base.quantity import NANO, Quantity, QuantityFormat
from springtide.base.resource_names import CPU, EPHEMERAL_STORAGE, MEMORY

Resources = tuple[tuple[str, Quantity], ...]
"""Sorted by name, so that equal resource lists are equal tuples."""

Amounts = Mapping[str, int]
"""Resource name to int64 in the scheduler's unit."""

AmountList = tuple[tuple[str, int], ...]
"""Resource names, each at most once, with amounts in the scheduler's unit."""

LISTS_CACHE_ENTRIES: Final = 4096


def amount(name: str, quantity: Quantity) -> int:
    """Return the quantity in the scheduler's unit for this resource."""
    return quantity.milli() if name == CPU else quantity.value()


def format_amount(name: str, amount: int) -> str:
    """Return an amount in the scheduler's unit as a manifest would state it: 500m, 16Gi or 24000."""
    if name == CPU:
        return str(Quantity(nano=amount * NANO // 1000))
    if is_bytes(name):
        return str(Quantity(nano=amount * NANO, format=QuantityFormat.BINARY_SI))
    return str(amount)


def is_bytes(name: str) -> bool:
    return name in {MEMORY, EPHEMERAL_STORAGE} or name.startswith("hugepages-")


def amounts(resources: Resources) -> dict[str, int]:
    """Return every quantity in the scheduler's unit."""
    return dict(amount_list(resources))


@lru_cache(maxsize=LISTS_CACHE_ENTRIES)
def amount_list(resources: Resources) -> AmountList:
    """Like `amounts`, but as cached pairs, because nodes share resource lists."""
    return tuple((name, amount(name, quantity)) for name, quantity in resources)


def lookup(resources: Resources, name: str) -> Quantity | None:
    """Return the quantity under this name, or None if the name is absent."""
    for key, quantity in resources:
        if key == name:
            return quantity
    return None
