"""Every field case has a test that is named after its number."""

import re
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
LAST = 77
NAMED = re.compile(r'(?:def test_fc_|"FC-)(\d{3})')


def covered() -> set[int]:
    """Return the numbers of the cases that tests are named after."""
    texts = (path.read_text(encoding="utf-8") for path in TESTS.rglob("test_*.py"))
    return {int(number) for text in texts for number in NAMED.findall(text)}


def test_every_field_case_has_a_test() -> None:
    assert covered() == set(range(1, LAST + 1))
