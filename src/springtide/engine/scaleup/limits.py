"""Node and time limits of an estimate.

As in Cluster Autoscaler, a negative limit forbids scale-up, 0 means unlimited, and the tighter of
two limits applies.
"""

from collections.abc import Iterable

import msgspec

from springtide.base.clock import Clock


class EstimationThreshold(msgspec.Struct, frozen=True, gc=False):
    """A limit on new nodes and on search time."""

    nodes: int = 0
    duration_s: float = 0.0


def group_threshold(sizes: Iterable[tuple[int, int]]) -> EstimationThreshold:
    """Return the limit implied by (maximum, current) group sizes."""
    remaining = sum(max(0, maximum - current) for maximum, current in sizes)
    return EstimationThreshold(nodes=remaining if remaining > 0 else -1)


def cluster_threshold(total_max: int, count: int) -> EstimationThreshold:
    """Return the limit implied by the maximum cluster size; 0 means unlimited."""
    if total_max == 0:
        return EstimationThreshold()
    remaining = total_max - count
    return EstimationThreshold(nodes=remaining if remaining > 0 else -1)


def tightest(first: float, second: float) -> float:
    if first < 0 or second < 0:
        return -1
    if first == 0 or second == 0:
        return max(first, second)
    return min(first, second)


class EstimationLimiter:
    """Grants new nodes, one at a time or many at once, until a bound is reached."""

    def __init__(self, thresholds: Iterable[EstimationThreshold], clock: Clock) -> None:
        self._nodes_max = 0
        self._duration_s_max = 0.0
        for threshold in thresholds:
            self._nodes_max = int(tightest(self._nodes_max, threshold.nodes))
            self._duration_s_max = tightest(self._duration_s_max, threshold.duration_s)
        self._clock = clock
        self.reset()

    def reset(self) -> None:
        self.granted = 0
        self._started_s = self._clock.monotonic_s()

    def permit(self, count: int = 1) -> int:
        """Grant up to this many further nodes and return how many were granted."""
        if self._nodes_max < 0 or self._is_timed_out():
            return 0
        remaining = count if self._nodes_max == 0 else max(0, self._nodes_max - self.granted)
        granted = min(count, remaining)
        self.granted += granted
        return granted

    def _is_timed_out(self) -> bool:
        limit = self._duration_s_max
        return limit < 0 or (limit > 0 and self._clock.monotonic_s() - self._started_s > limit)
