"""Patterns behave as in Go."""

import pytest

from springtide.wire.go_regexp import MalformedPatternError, PatternSet, compile_pattern


@pytest.mark.parametrize(
    ("pattern", "name", "matches"),
    [
        (r"^gpu-\d+$", "gpu-12", True),
        (r"^gpu-(1|2)$", "gpu-12", False),
        ("pu-[0-3]", "gpu-12", True),
        (r"^[[:alpha:]]+-\pN+\z", "gpu-12", True),
        ("(?i)GPU", "gpu-12", True),
        ("^a{,2}$", "aa", False),
        # These would not end with backtracking.
        ("^(a+)+$", "a" * 200 + "b", False),
        ("^" + "(a|a)" * 60 + "$", "a" * 60 + "b", False),
        ("a*" * 30 + "c", "a" * 200, False),
    ],
)
def test_a_pattern_matches_as_in_go(pattern, name, matches):
    assert bool(compile_pattern(pattern)(name)) is matches
    assert PatternSet(["^other$", pattern]).matching(name) == ([1] if matches else [])


@pytest.mark.parametrize("pattern", ["(", "(?=a)", r"(a)\1", "a*+", "[z-a]", "a{1001}"])
def test_what_go_rejects_is_rejected_without_a_log(pattern, capfd):
    with pytest.raises(MalformedPatternError):
        compile_pattern(pattern)

    assert capfd.readouterr().err == ""
