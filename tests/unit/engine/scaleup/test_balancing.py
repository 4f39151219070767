"""Balancing across similar node groups, beyond the upstream cases."""

from springtide.engine.scaleup.decision import GroupSize, balance
from tests.unit.engine.scaleup.harness import group_sizes


def after(groups: list[GroupSize], count: int) -> list[int]:
    added = dict(balance(groups, count))
    return [group.size + added.get(group.name, 0) for group in groups]


def test_first_of_equal_groups_is_next_after_one_is_full() -> None:
    groups = group_sizes((1, 9), (1, 9), (1, 1 + 1), (1, 9))

    assert after(groups, 8) == [3, 4, 2, 3]
