"""Balancing across similar node groups, beyond the upstream cases."""

from springtide.engine.scaleup.decision import GroupSize, balance


def group_sizes(*sizes: tuple[int, int]) -> list[GroupSize]:
    return [
        GroupSize(name=f"ng{index}", size=size, max_size=maximum)
        for index, (size, maximum) in enumerate(sizes, start=1)
    ]


def after(groups: list[GroupSize], count: int) -> list[int]:
    added = dict(balance(groups, count))
    return [group.size + added.get(group.name, 0) for group in groups]


def test_first_of_equal_groups_is_next_after_one_is_full() -> None:
    groups = group_sizes((1, 9), (1, 9), (1, 1 + 1), (1, 9))

    assert after(groups, 8) == [3, 4, 2, 3]
