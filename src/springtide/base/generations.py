"""A cache for computations that are repeated over mostly unchanged input."""

from collections.abc import Callable, Hashable
from typing import TypeVarTuple

ArgumentsT = TypeVarTuple("ArgumentsT")


class GenerationCache[T]:
    """Keeps the results of the last pass. Arguments are compared, so they need not be hashable."""

    def __init__(self) -> None:
        self._last: dict[Hashable, tuple[object, T]] = {}
        self._current: dict[Hashable, tuple[object, T]] = {}

    def advance(self) -> None:
        """Begin a pass, and drop the results that the last one did not use."""
        self._last, self._current = self._current, {}

    def get(self, key: Hashable, compute: Callable[[*ArgumentsT], T], *arguments: *ArgumentsT) -> T:
        """Return the last result for a key if the arguments are equal, or else compute it."""
        entry = self._last.get(key)
        if entry is None or entry[0] != arguments:
            entry = arguments, compute(*arguments)
        self._current[key] = entry
        return entry[1]
