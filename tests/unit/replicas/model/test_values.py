"""Name and size limits of application values."""

import pytest

from springtide.replicas.model.values import (
    PATH_BYTES_MAX,
    VALUE_BYTES_MAX,
    VALUES_MAX,
    ValueFolder,
    ValueKey,
    folder_full_message,
    key_problem,
    limit_values,
    size_problem,
)

ROOMS = ValueFolder(name="rooms")


@pytest.mark.parametrize(
    "key",
    [
        ValueKey(ROOMS),
        ValueKey(ROOMS, "eu"),
        ValueKey(ROOMS, "eu/west/1"),
        ValueKey(ROOMS, "x" * (PATH_BYTES_MAX - len("customrooms"))),
        ValueKey(ValueFolder(name="Räume 2", domain="arena", has_target=False), "ä.b"),
    ],
)
def test_a_name_may_be_anything_that_makes_a_path(key: ValueKey) -> None:
    assert key_problem(key) == ""


@pytest.mark.parametrize(
    ("key", "words"),
    [
        (ValueKey(ValueFolder(name="")), "is not a valid discovery name"),
        (ValueKey(ValueFolder(name=".index")), "is not a valid discovery name"),
        (ValueKey(ValueFolder(name="a", domain="b/c")), "is not a valid discovery domain"),
        (ValueKey(ROOMS, "/eu"), "is not a valid subkey"),
        (ValueKey(ROOMS, "eu/"), "is not a valid subkey"),
        (ValueKey(ROOMS, "eu//west"), "is not a valid subkey"),
        (ValueKey(ROOMS, "../status"), "is not a valid subkey"),
        (ValueKey(ROOMS, "ä" * 40), "shorten them to 80"),
    ],
)
def test_a_name_that_makes_no_path_is_told_with_the_remedy(key: ValueKey, words: str) -> None:
    assert words in key_problem(key)


def test_a_text_is_as_long_as_its_bytes() -> None:
    key = ValueKey(ROOMS, "eu")

    assert size_problem(key, "x" * VALUE_BYTES_MAX) == ""
    assert "rooms/eu" in size_problem(key, "ä" * VALUE_BYTES_MAX)
    assert "delete one" in folder_full_message(key)


def test_what_others_wrote_beyond_the_bounds_is_left_out() -> None:
    many = {f"{number:04}": "1" for number in range(VALUES_MAX + 5)}

    kept = limit_values({**many, "0000": "x" * (VALUE_BYTES_MAX + 1), "0001": ""})

    assert list(kept) == [f"{number:04}" for number in range(2, VALUES_MAX + 2)]
