"""Debian 12's Python 3.11.2 keeps what the last, failed repetition of `(?:...)*+` has read.

An atomic group restores the position itself, so `(?>...)*+` means the same on every Python.
"""

import re
from pathlib import Path

import pytest

import springtide

ESCAPE_OR_CLASS = re.compile(r"\\.|\[(?:\\.|[^\[\]\\])*\]")
PARENTHESIS = re.compile(r"\((?:\?>)?|\)(?P<possessive>(?:[*+?]|\{[^{}]+\})\+)?")


def repeats_plain_group_possessively(line):
    opened = []
    # An empty pair is no group, and occurs in lists of punctuation.
    for token in PARENTHESIS.finditer(ESCAPE_OR_CLASS.sub("x", line).replace("()", "x")):
        if token[0].startswith("("):
            opened.append(token[0])
            continue
        opening = opened.pop() if opened else None
        if token["possessive"] and opening != "(?>":
            return True
    return False


@pytest.mark.parametrize("pattern", ["(?:ab)*+", "((?>a)b)?+", "(?:a[)]){%d}+", "b)++"])
def test_a_possessive_repeat_of_a_plain_group_is_found(pattern):
    assert repeats_plain_group_possessively(pattern)


def test_every_group_with_a_possessive_repeat_is_atomic():
    found = []
    for path in Path(springtide.__file__).parent.rglob("*.py"):
        for number, line in enumerate(path.read_text("utf-8").splitlines(), start=1):
            if "+" in line and repeats_plain_group_possessively(line):
                found.append(f"{path}:{number}")

    assert not found, f"Write (?>...)*+, on one line, in {found}."
