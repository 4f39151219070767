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


def group_threshold(room: Iterable[tuple[int, int]]) -> EstimationThreshold:
    """Return the limit implied by (maximum, current) group sizes."""
    left = sum(max(0, maximum - current) for maximum, current in room)
    return EstimationThreshold(nodes=left if left > 0 else -1)


def cluster_threshold(total_max: int, count: int) -> EstimationThreshold:
    """Return the limit implied by the maximum cluster size; 0 means unlimited."""
    if total_max == 0:
        return EstimationThreshold()
    left = total_max - count
    return EstimationThreshold(nodes=left if left > 0 else -1)


def tightest(one: float, other: float) -> float:
    if one < 0 or other < 0:
        return -1
    if one == 0 or other == 0:
        return max(one, other)
    return min(one, other)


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

    def permit(self, wanted: int = 1) -> int:
        """Grant up to this many further nodes and return how many were granted."""
        if self._nodes_max < 0 or self._is_late():
            return 0
        left = wanted if self._nodes_max == 0 else max(0, self._nodes_max - self.granted)
        granted = min(wanted, left)
        self.granted += granted
        return granted

    def _is_late(self) -> bool:
        limit = self._duration_s_max
        return limit < 0 or (limit > 0 and self._clock.monotonic_s() - self._started_s > limit)
