"""Balancing across similar node groups, beyond the upstream cases."""

from springtide.engine.scaleup.decision import GroupSize, balance


def rooms(*sizes: tuple[int, int]) -> list[GroupSize]:
    return [
        GroupSize(name=f"ng{index}", size=size, max_size=maximum)
        for index, (size, maximum) in enumerate(sizes, start=1)
    ]


def after(given: list[GroupSize], count: int) -> list[int]:
    grown = dict(balance(given, count))
    return [room.size + grown.get(room.name, 0) for room in given]


def test_after_one_is_full_the_first_of_equals_takes_its_turn() -> None:
    given = rooms((1, 9), (1, 9), (1, 1 + 1), (1, 9))

    assert after(given, 8) == [3, 4, 2, 3]
