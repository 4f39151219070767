"""Member indexes, and leader selection without a lease."""

import pytest

from springtide.replicas.engine.members import (
    expected_reporters,
    find_duplicate,
    first_leader,
    live_boots,
    rank,
)
from springtide.replicas.model.member import Member
from springtide.replicas.model.ordinals import pod_index

THREE = (Member(id=7, name="b"), Member(id=3, name="c"), Member(id=7, name="a"))

PODS = {
    "ordinals from zero": ("chat-4", 0, "", 5),
    "ordinals from five": ("chat-7", 5, "", 3),
    "no ordinal": ("chat", 0, "", None),
    "label takes precedence": ("chat-4", 0, "2", 3),
    "before the start": ("chat-4", 5, "", None),
    "non-numeric label": ("chat-4", 0, "two", None),
    "an overlong ordinal": ("chat-12345678901", 0, "", None),
}


@pytest.mark.parametrize(("name", "start", "label", "index"), PODS.values(), ids=PODS)
def test_pod_index_comes_from_the_label_or_the_name(
    name: str, start: int, label: str, index: int | None
) -> None:
    assert pod_index(name, ordinals_start=start, pod_index_label=label) == index


def test_rank_is_the_position_by_id_and_name() -> None:
    assert rank(THREE, 7, "b") == 3
    assert rank(THREE, 7, "c") is None


def test_the_first_with_an_ordinal_leads_and_else_the_last() -> None:
    with_ordinals = (Member(id=9, name="x", has_ordinal=True), *THREE)

    assert first_leader(with_ordinals) == with_ordinals[0]
    assert first_leader(THREE) == THREE[0]


def test_a_member_that_stops_does_not_lead() -> None:
    assert first_leader([Member(id=1, name="a", is_stopping=True)]) is None


def test_members_that_just_started_are_not_yet_expected() -> None:
    members = [Member(id=1, name="a"), Member(id=2, name="b", started_ms=50_000)]

    assert expected_reporters(members, now_ms=61_000) == 1


def test_live_boots_exclude_killed_members_but_include_stopping_ones() -> None:
    serving = Member(id=0, name="chat-0", boot="a")
    killed = Member(id=1, name="chat-1", boot="b", is_alive=False)
    deleted = Member(id=2, name="chat-2", boot="c", is_alive=False, is_stopping=True)

    assert live_boots((serving, killed, deleted)) == {"a", "c"}


def test_later_boot_under_the_same_name_is_a_duplicate_and_an_earlier_one_is_not() -> None:
    earlier, own, later = (
        Member(id=0, name="chat", boot=str(started_ms), started_ms=started_ms)
        for started_ms in (1, 2, 3)
    )

    assert find_duplicate(own, [earlier, own]) is None
    assert find_duplicate(own, [later]) is later
