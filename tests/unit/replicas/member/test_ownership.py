"""Key ownership."""

import pytest

from springtide.replicas.member.ownership import owner_of

KEYS = [f"room-{number}" for number in range(2_000)]


def test_owners_are_the_same_on_every_machine() -> None:
    owners = [owner_of(key, 12) for key in ("lobby", "room-1", "room-2", "räume", "")]

    assert owners == [4, 11, 1, 3, 6]


@pytest.mark.sampled
@pytest.mark.parametrize("count", [1, 2, 3, 7, 12, 40])
def test_adding_a_member_moves_only_its_fair_share_of_keys_to_it(
    count: int,
) -> None:
    moved = [key for key in KEYS if owner_of(key, count) != owner_of(key, count + 1)]

    share = len(moved) / len(KEYS)
    assert share == pytest.approx(1 / (count + 1), rel=0.35)
    assert {owner_of(key, count + 1) for key in moved} == {count + 1}


def test_every_member_owns_about_as_much_as_the_others() -> None:
    owned = [sum(1 for key in KEYS if owner_of(key, 8) == index) for index in range(1, 9)]

    assert min(owned) > 0.75 * len(KEYS) / 8
    assert max(owned) < 1.25 * len(KEYS) / 8


def test_only_the_keys_of_an_absent_member_move() -> None:
    before = {key: owner_of(key, 8) for key in KEYS}

    after = {key: owner_of(key, 8, absent={3}) for key in KEYS}

    assert {before[key] for key in KEYS if before[key] != after[key]} == {3}
    assert set(after.values()) == {1, 2, 4, 5, 6, 7, 8}


def test_only_present_member_owns_every_key() -> None:
    absent = set(range(1, 200)) - {77}

    assert {owner_of(key, 199, absent=absent) for key in KEYS[:50]} == {77}


def test_owner_of_raises_without_present_members() -> None:
    with pytest.raises(ValueError, match="All members 1 to 2 are absent"):
        owner_of("lobby", 2, absent={1, 2})
    with pytest.raises(ValueError, match="count must be at least 1"):
        owner_of("lobby", 0)
