"""A bounded two-generation cache.

Keys must contain everything that determines a value, so that a hit equals recomputation. A hit
promotes an entry to the young generation. When that is full, the old generation is dropped.
"""

from collections.abc import Hashable


class GenerationalCache[KeyT: Hashable, ValueT]:
    """A cache whose entries weigh at most `weight_max` in total."""

    __slots__ = ("_generation_max", "_old", "_weight", "_young", "misses")

    def __init__(self, *, weight_max: int) -> None:
        self.misses = 0
        self._generation_max = weight_max // 2
        self._weight = 0
        self._young: dict[KeyT, tuple[ValueT, int]] = {}
        self._old: dict[KeyT, tuple[ValueT, int]] = {}

    def __len__(self) -> int:
        return len(self._young.keys() | self._old.keys())

    def get(self, key: KeyT) -> ValueT | None:
        entry = self._young.get(key)
        if entry is not None:
            return entry[0]
        entry = self._old.get(key)
        if entry is None:
            self.misses += 1
            return None
        return self.put(key, entry[0], weight=entry[1])

    def put(self, key: KeyT, value: ValueT, *, weight: int) -> ValueT:
        """Store and return a value, rotating the generations if needed."""
        if self._weight + weight > self._generation_max:
            self._old, self._young, self._weight = self._young, {}, 0
        if weight <= self._generation_max:
            self._young[key] = value, weight
            self._weight += weight
        return value
