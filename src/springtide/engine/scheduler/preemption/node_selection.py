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
    left = list(candidates)
    for cost in (_violations, _highest, _sum, _count):
        least = min(map(cost, left))
        left = [each for each in left if cost(each) == least]
    return max(left, key=lambda each: _earliest_start(each.pods))


def _violations(victims: NodeVictims) -> int:
    return victims.broken


def _highest(victims: NodeVictims) -> int:
    return victims.pods[0].spec.priority


def _sum(victims: NodeVictims) -> int:
    return sum(pod.spec.priority + _OFFSET for pod in victims.pods)


def _count(victims: NodeVictims) -> int:
    return len(victims.pods)


def _earliest_start(pods: tuple[Pod, ...]) -> str:
    """Return the earliest start time among the highest-priority pods."""
    highest = pods[0].spec.priority
    return min(start_time(pod) for pod in pods if pod.spec.priority == highest)
