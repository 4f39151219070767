"""Notices a load that returns soon after a drain. Each such round evicts pods and saves nothing."""

from collections.abc import Set
from math import inf


class Swings:
    """The load swings if pods need a new node within `window_s` after a drain has started.

    It has calmed down when no unneeded node was needed again for twice as long.
    """

    def __init__(self, window_s: float) -> None:
        self._window_s = window_s
        self._drained_s = -inf
        self._calm_s = -inf
        self._unneeded: Set[str] = frozenset()

    def observe(
        self, now_s: float, *, unneeded: Set[str], draining: Set[str], is_growing: bool
    ) -> None:
        if draining & self._unneeded:
            self._drained_s = now_s
        is_regretted = is_growing and now_s < self._drained_s + self._window_s
        is_needed_again = bool(self._unneeded - unneeded - draining)
        if is_regretted or (is_needed_again and now_s < self._calm_s):
            self._calm_s = now_s + 2 * self._window_s
        self._unneeded = unneeded

    def wait_s(self, now_s: float) -> float:
        """Return for how long a node has to be unneeded at least."""
        return self._window_s if now_s < self._calm_s else 0.0
