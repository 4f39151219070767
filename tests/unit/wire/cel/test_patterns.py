"""Regular expression validation and removal of capture groups."""

import re

import pytest

from springtide.wire.cel import patterns
from springtide.wire.cel.selectors import CelEvaluator


@pytest.mark.parametrize(
    "pattern", ["(", "[a", "a{2,1}", "*", "a(?=b)", "(?<!a)b", r"(a)\1", "(?>a)"]
)
def test_pattern_that_re2_cannot_parse_is_rejected(pattern: str) -> None:
    error = CelEvaluator().compile_error(f"device.driver.matches(r'{pattern}')")

    assert error is not None


@pytest.mark.parametrize(
    "pattern",
    ["^[ah]1", "(?i)A", "a(?i)b", r"\pL+", r"\z", "[[:alpha:]]+", "(?P<n>a)", r"\\1", r"\Q(\E", ""],
)
def test_a_pattern_of_re2_is_allowed(pattern: str) -> None:
    error = CelEvaluator().compile_error(f"device.driver.matches(r'{pattern}')")

    assert error is None


@pytest.mark.parametrize(
    ("pattern", "plain"),
    [
        ("(a)(b)", "(?:a)(?:b)"),
        ("(?P<name>a)|(?<name>b)", "(?:a)|(?:b)"),
        (r"\((a)", r"\((?:a)"),
        ("[(](a)", "[(](?:a)"),
        ("[^](](a)", "[^](](?:a)"),
        ("(?:a)(?i:b)", "(?:a)(?i:b)"),
        (r"\Q(\E(a)", r"\Q(\E(?:a)"),
    ],
)
def test_groups_lose_their_captures_and_nothing_else(pattern: str, plain: str) -> None:
    result = patterns.without_captures(pattern)

    assert result == plain


def test_unknown_unicode_class_is_rejected_by_the_library() -> None:
    error = CelEvaluator().compile_error(r"device.driver.matches('\\p{Nonsense}')")

    assert error is not None
    assert re.search("invalid matches argument: .*Nonsense", error)
