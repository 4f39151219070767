"""Which node loses its victims: the one where it hurts least, by one criterion after the other."""

from collections.abc import Iterable
from typing import Final

from springtide.engine.scheduler.preemption.victims import NodeVictims, start_time
from springtide.model.pod import Pod

# Makes every priority positive, so that many unimportant pods weigh more than few.
_OFFSET: Final = 2**31


def best_candidate(candidates: Iterable[NodeVictims]) -> NodeVictims:
    """Return the first of the candidates that no other one is better than.

    What counts: few broken budgets, a low highest priority, a small sum of priorities, few pods,
    and that the longest-running of the most important pods was started late.
    """
    left = list(candidates)
    for pain in (_violations, _highest, _sum, _count):
        least = min(map(pain, left))
        left = [each for each in left if pain(each) == least]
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
    """Return when the first of the most important pods was started."""
    highest = pods[0].spec.priority
    return min(start_time(pod) for pod in pods if pod.spec.priority == highest)
