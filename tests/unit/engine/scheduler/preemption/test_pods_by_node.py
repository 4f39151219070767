"""The index of pods by node."""

import numpy as np

from springtide.engine.scheduler.preemption import PodsByNode
from tests.support.harness.scheduling_attempt import pod


def test_has_below_masks_rows_with_lower_priority_pods() -> None:
    entries = [(0, pod("a", priority=5)), (2, pod("b", priority=7)), (2, pod("c", priority=1))]
    index = PodsByNode(entries)

    mask = index.has_below(5, np.array([0, 1, 2, 99]))

    assert mask.tolist() == [False, False, True, False]


def test_below_lists_lower_priority_pods_of_a_row() -> None:
    index = PodsByNode([(2, pod("b", priority=7)), (2, pod("c", priority=1))])

    names = [[victim.name for victim in index.below(priority, 2)] for priority in (1, 7, 8)]

    assert names == [[], ["c"], ["b", "c"]]
    assert index.below(9, 1) == []
