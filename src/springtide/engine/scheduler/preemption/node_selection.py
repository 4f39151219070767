"""Picks the node on which preemption is least disruptive."""

from collections.abc import Iterable
from typing import Final

from springtide.engine.scheduler.preemption.victims import NodeVictims, start_time
from springtide.model.pod import Pod

# Makes every priority positive, so that many unimportant pods weigh more than few.
_OFFSET: Final = 2**31


def best_candidate(candidates: Iterable[NodeVictims]) -> NodeVictims:
    """Return the best candidate, or the first of several.

    The criteria, in order: fewest budget violations, lowest top priority, lowest priority sum,
    fewest victims, and latest start of the oldest top-priority victim.
    """
    best = list(candidates)
    for cost in (_violations, _top_priority, _priority_sum, _count):
        least = min(map(cost, best))
        best = [victims for victims in best if cost(victims) == least]
    return max(best, key=lambda victims: _earliest_start(victims.pods))


def _violations(victims: NodeVictims) -> int:
    return victims.broken


def _top_priority(victims: NodeVictims) -> int:
    return victims.pods[0].spec.priority


def _priority_sum(victims: NodeVictims) -> int:
    return sum(pod.spec.priority + _OFFSET for pod in victims.pods)


def _count(victims: NodeVictims) -> int:
    return len(victims.pods)


def _earliest_start(pods: tuple[Pod, ...]) -> str:
    """Return the earliest start time among the highest-priority pods."""
    highest = pods[0].spec.priority
    return min(start_time(pod) for pod in pods if pod.spec.priority == highest)
