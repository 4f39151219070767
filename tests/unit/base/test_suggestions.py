"""Spelling suggestions."""

import pytest

from springtide.base.suggestions import closest_match

WORDS = ("table", "wide", "json", "maxSize")


@pytest.mark.parametrize(
    ("word", "expected"),
    [
        ("tabel", "table"),
        ("JSON", "json"),
        ("maxsize", "maxSize"),
        ("MaxSzie", "maxSize"),
        ("x", None),
    ],
)
def test_the_nearest_word_is_found_in_any_case(word: str, expected: str | None) -> None:
    assert closest_match(word, WORDS) == expected


def test_of_words_that_differ_in_case_only_the_first_counts() -> None:
    assert closest_match("SIZE", ("size", "Size")) == "size"
