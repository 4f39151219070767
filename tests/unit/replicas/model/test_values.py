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
    ("key", "message"),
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
def test_invalid_key_is_reported_with_the_remedy(key: ValueKey, message: str) -> None:
    assert message in key_problem(key)


def test_value_size_is_measured_in_bytes() -> None:
    key = ValueKey(ROOMS, "eu")

    assert size_problem(key, "x" * VALUE_BYTES_MAX) == ""
    assert "rooms/eu" in size_problem(key, "ä" * VALUE_BYTES_MAX)
    assert "delete one" in folder_full_message(key)


def test_stored_values_beyond_the_limits_are_dropped() -> None:
    many = {f"{number:04}": "1" for number in range(VALUES_MAX + 5)}

    limited = limit_values({**many, "0000": "x" * (VALUE_BYTES_MAX + 1), "0001": ""})

    assert list(limited) == [f"{number:04}" for number in range(2, VALUES_MAX + 2)]
