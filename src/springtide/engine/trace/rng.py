"""A random number generator that is reproducible across machines and versions.

This is SplitMix64 (Steele, Lea and Flood, 2014) with unbiased bounded integers (Lemire, 2019). Each
seed has independent streams, so extra draws for one purpose do not affect another. Libraries
guarantee stable raw numbers at best, but benchmarks also need stable shuffles.
"""

from collections.abc import MutableSequence
from enum import IntEnum
from typing import Final

_MASK: Final = 2**64 - 1
_STEP: Final = 0x9E3779B97F4A7C15
_MIX: Final = ((30, 0xBF58476D1CE4E5B9), (27, 0x94D049BB133111EB))


class RandomStream(IntEnum):
    ORDER = 1
    TUNING = 2
    RANKS = 3
    POLICY = 4


class SplitMix64:
    """A seeded `Rng`."""

    __slots__ = ("_counter",)

    def __init__(self, seed: int, stream: RandomStream) -> None:
        self._counter = _mix((seed + _STEP * stream) & _MASK)

    def choice_index(self, count: int) -> int:
        """Return one of the indices 0 to count - 1; count is at least 1."""
        assert count > 0
        rejected = (2**64 - count) % count
        while True:
            product = self._next() * count
            if product & _MASK >= rejected:
                return product >> 64

    def shuffle[ItemT](self, items: MutableSequence[ItemT]) -> None:
        """Shuffle in place (Fisher-Yates)."""
        for last in range(len(items) - 1, 0, -1):
            other = self.choice_index(last + 1)
            items[last], items[other] = items[other], items[last]

    def _next(self) -> int:
        self._counter = (self._counter + _STEP) & _MASK
        return _mix(self._counter)


def _mix(number: int) -> int:
    for shift, factor in _MIX:
        number = (number ^ (number >> shift)) * factor & _MASK
    return number ^ (number >> 31)
