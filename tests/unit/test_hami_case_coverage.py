"""Every HAMi test case has a test here or a stated exclusion.

Cases are found by test name (`test_t105_...`) or parameter ID (`T15`).
"""

import re
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
DIRECTORIES = (
    "unit/vendors",
    "unit/wire/hami",
    "unit/engine/extender",
    "unit/engine/devices",
    "unit/state",
    "unit/apps",
)
LAST = 132
NAMED = re.compile(r"def test_((?:t\d+_)+)|id=\"T(\d+)")

METAX = "is about Metax GPUs, which are not supported yet"
KUNLUN = "is about Kunlunxin XPUs, which are not supported yet"
NEURON = "is about AWS Neuron devices, which are not supported yet"
OTHERS = (
    "is about a family that is not built yet: AMD, Vastai, Enflame, MLU, DCU, Mthreads, Iluvatar"
)

NOT_YET = {
    **dict.fromkeys((57, 58, 122), METAX),
    **dict.fromkeys((59, 111, 112, 113, 114), KUNLUN),
    **dict.fromkeys((115, 116, 117), NEURON),
    **dict.fromkeys((118, 119, 120, 121, 123, 124, 125), OTHERS),
}

QUOTAS = frozenset((40, 65, 66, 67, 68, 77, 78, *range(96, 102), 127))
"""Rows about quotas of namespaces, whose tests have their own list."""


def covered() -> set[int]:
    """Return the numbers of the rows that tests are named after."""
    paths = (path for name in DIRECTORIES for path in (TESTS / name).rglob("test_*.py"))
    hits = (hit for path in paths for hit in NAMED.findall(path.read_text(encoding="utf-8")))
    return {int(number) for hit in hits for number in re.findall(r"\d+", "".join(hit))}


def test_every_row_has_a_test_or_a_reason_why_not() -> None:
    assert covered() | NOT_YET.keys() | QUOTAS == set(range(1, LAST + 1))


def test_no_excluded_row_has_a_test() -> None:
    assert not covered() & NOT_YET.keys()
