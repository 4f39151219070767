"""The time of one cycle, and the timers that the cycle's steps set."""

from math import inf
from typing import Final

PERIOD_S: Final = 1.0
"""The time between two cycles while a bind, an eviction or a restart is under way."""


class CycleClock:
    """`due_s` is the first time at which a cycle may decide otherwise on an unchanged cluster.

    No cycle runs before that time unless the cluster changes. So a step that waits must ask
    `is_before`, which sets a timer, instead of comparing with `now_s`.
    """

    def __init__(self, now_s: float) -> None:
        self.now_s = now_s
        self.due_s = inf

    def is_before(self, at_s: float) -> bool:
        """Return whether a time is still ahead, and if so ask for a cycle at that time."""
        self.wake_at(at_s)
        return self.now_s < at_s

    def wake_at(self, at_s: float) -> None:
        """Ask for a cycle at a time, unless that time has passed."""
        if self.now_s < at_s < self.due_s:
            self.due_s = at_s

    def wake_soon(self) -> None:
        """Ask for another cycle, which sees the effects of this one."""
        self.wake_at(self.now_s + PERIOD_S)
