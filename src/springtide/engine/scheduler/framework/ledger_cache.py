"""A cache for values derived from one ledger.

It lets pod classes with different requests share compiled tolerations and affinity.
"""

from collections.abc import Callable, Hashable
from typing import Final

ENTRIES_MAX: Final = 1024


class LedgerCache[KeyT: Hashable, ValueT]:
    """A cache that is cleared when it is full or its owner changes."""

    __slots__ = ("_owner", "_values")

    def __init__(self) -> None:
        self._owner: object = None
        self._values: dict[KeyT, ValueT] = {}

    def get(self, owner: object, key: KeyT, make: Callable[[], ValueT]) -> ValueT:
        """Return the value for `key`, calling `make` on a miss."""
        if owner is not self._owner or len(self._values) >= ENTRIES_MAX:
            self._owner = owner
            self._values = {}
        value = self._values.get(key)
        if value is None:
            value = self._values[key] = make()
        return value
