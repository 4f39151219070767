"""Generate docs/development/replicas-requirements.md, which maps requirements to tests.

A test declares `Covers R-12 in part, R-46, M-15.` in its docstring. One claim without "in part"
covers a requirement fully. Cases are also recognized by `"P-3 description":` or `id="P-3"` in a
table, `test_p_3_` in a name, and `H-1 to H-17` in a docstring. `make pages` writes the page;
--check reports a stale page and unknown IDs.
"""

import argparse
import ast
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Final

ROOT: Final = Path(__file__).resolve().parent.parent
PAGE: Final = Path("docs/development/replicas-requirements.md")
NOT_YET: Final = "not yet"
REAL: Final = "e2e"
"""The folder of tests on real processes."""
TOOL_TESTS: Final = "tests/unit/tools"
"""Excluded, because these tests contain sample claims."""
CLAIM: Final = re.compile(
    r"(?P<group>[ACFHKLMNPRWXZ])-(?P<number>\d+)(?: to (?P=group)-(?P<last>\d+))?(?P<part> in part)?"
)
CLAIMS: Final = re.compile(r"Covers (?P<claims>[ACFHKLMNPRWXZ]-\d[^.]*)\.")
ROW: Final = re.compile(
    r'"(?P<row>[A-Z]-\d+)\b[^"\n]*":|\bid="(?P<id>[A-Z]-\d+)\b|def test_(?P<named>[a-z]_\d+)_'
)
STALE: Final = "The page is out of date: run `make pages`."

REQUIREMENTS: Final = {
    1: "the controller runs in the members and needs no other component",
    2: "the library never writes the replicas of a workload",
    3: "a metrics adapter and a native HPA object can be deployed",
    4: "expected replicas, Target and Ready are reported separately",
    5: "scaling requires the controller and metrics to be enabled; labels do not",
    6: "built-in policies and any number of custom ones",
    7: "a suggestion is the total over the threshold, rounded up exactly",
    8: "of several policies the largest suggestion wins",
    9: "step, window and bounds, in this order; bounds last",
    10: "separate scale-up and scale-down thresholds, with no change between them",
    11: "a mean is never divided by the per-replica threshold",
    12: "unknown input is reported and never causes a scale-down",
    13: "applications can register providers",
    14: "age, coverage, bounds, step and window for each policy",
    15: "counters use rates; histograms are merged before taking a quantile",
    16: "schema defaults and deployment defaults",
    17: "the two label keys, with values 1 and 0",
    18: "members are selected by Ready or by Target",
    19: "Kubernetes readiness, Ready and Target are independent",
    20: "a round has a start, an end and a scaling time",
    21: "a departing member leaves the Target when the round starts",
    22: "after the round ends, it stays Ready while it holds state",
    23: "a missing stateful check means no protection, and is reported",
    24: "a new member is Ready when its application reports ready",
    25: "the first time takes about a minute",
    26: "labels only notify the application; they move no state",
    27: "hooks for migrating state without interruption",
    28: "skewed clocks, partitions, kills and late executors each have a test",
    29: "labels are published once per change and after a reconnect",
    30: "a workload's expected replicas are aggregated by maximum",
    31: "a Ready member exports its index as the floor",
    32: "a pod's member index is its ordinal plus one",
    33: "without ordinals, the index is the position among all members",
    34: "the floor follows Ready, not a count of objects",
    35: "the exported name is verified, at the start and each minute",
    36: "the floor keeps a StatefulSet from deleting a stateful ordinal",
    37: "ordinals that do not start at zero are corrected",
    38: "Deployments are rejected unless coordination is enabled",
    39: "both metrics are in one HPA",
    40: "an HPA never multiplies by the current replicas",
    41: "metrics cover one workload only",
    42: "step 1: observe without moving anything",
    43: "step 2: callbacks and migration, with old members serving",
    44: "step 3: adapter and HPA, or an executor",
    45: "step 4: scale-down is enabled last",
    46: "failed, old or missing metrics cause no wrong scale-down",
    47: "a new leader or a repeated policy causes no duplicate action",
    48: "a slow migration keeps its member running",
    49: "a kill is distinguished from a drain",
    50: "adapter and store outages are visible, and state is rechecked afterwards",
    51: "callers can wait for a write to become durable",
    52: "watchers reconnect, compact and read again in order",
    53: "a new leader waits for one metric poll",
    54: "observers never block, and label cardinality is bounded",
    55: "one leader at most changes the status",
    56: "executors are idempotent and spare Ready members",
    57: "no configuration deletes protected members silently",
    58: "a crash never lowers the floor",
}
ROWS: Final = {
    "A": ("arithmetic", 16), "P": ("combination and validity", 19), "C": ("windows", 13),
    "W": ("rounds", 13), "L": ("labels", 21), "N": ("leadership", 6), "M": ("adapter", 19),
    "H": ("arithmetic of the HPA", 17), "K": ("workloads", 7), "X": ("executors", 6),
    "Z": ("Prometheus responses", 14), "F": ("faults", 28),
}  # fmt: skip
HEAD: Final = """# Replica requirements and their tests

<!-- made by tools/requirements.py: run `make pages` -->

"In part" means that the tests cover only part of the requirement, and "not yet" that none covers it.
The replica calculation is described in [Stateful replicas](../concepts/replicas.md).

| requirement | description | tests |
| --- | --- | --- |
"""
ROWS_HEAD: Final = """
## Case coverage

| table | topic | tested cases | on real processes | not yet |
| --- | --- | --- | --- | --- |
"""


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true", help="report stale pages without writing")
    if not parser.parse_args(arguments).check:
        (ROOT / PAGE).write_text(page(ROOT), "utf-8")
    findings = list(find_problems(ROOT))
    for sentence in findings:
        print(f"{PAGE}\t{sentence}")
    return 1 if findings else 0


def find_problems(root: Path) -> Iterator[str]:
    """Yield messages for unknown IDs and a stale page."""
    for number in sorted(claims(root).keys() - REQUIREMENTS.keys()):
        yield f"A test covers R-{number}, which is not a requirement: correct its number."
    for row in sorted(rows(root)):
        group, _, case_number = row.partition("-")
        if not 1 <= int(case_number) <= ROWS[group][1]:
            yield f"A test is named after {row}, which is not a known case: correct its number."
    path = root / PAGE
    if not path.exists() or path.read_text("utf-8") != page(root):
        yield STALE


def page(root: Path) -> str:
    """Render the page."""
    covered = claims(root)
    lines = [
        f"| R-{number} | {description} | {format_tests(covered, number)} |"
        for number, description in REQUIREMENTS.items()
    ]
    return HEAD + "\n".join(lines) + "\n" + ROWS_HEAD + "\n".join(row_lines(root)) + "\n"


def format_tests(covered: dict[int, dict[str, bool]], number: int) -> str:
    """List the tests of a requirement, marking partial coverage."""
    tests = covered.get(number)
    if not tests:
        return NOT_YET
    extent = "" if any(tests.values()) else "in part: "
    return extent + ", ".join(f"`{name}`" for name in sorted(tests))


def row_lines(root: Path) -> Iterator[str]:
    """Yield one line per case table."""
    covered = rows(root)
    for group, (topic, last) in ROWS.items():
        named = {number: f"{group}-{number}" for number in range(1, last + 1)}
        tested = [number for number, row in named.items() if row in covered]
        real = [number for number in tested if covered[named[number]]]
        untested = [number for number in named if number not in tested]
        yield f"| {group} | {topic} | {format_ranges(tested)} | {format_ranges(real)} | {format_ranges(untested)} |"


def format_ranges(numbers: list[int]) -> str:
    """Format numbers as ranges, such as 1–4, 7."""
    parts: list[list[int]] = []
    for number in numbers:
        if parts and number == parts[-1][-1] + 1:
            parts[-1].append(number)
        else:
            parts.append([number])
    return ", ".join(f"{run[0]}–{run[-1]}" if len(run) > 1 else str(run[0]) for run in parts)


def claims(root: Path) -> dict[int, dict[str, bool]]:
    """Map each requirement to its tests and whether they cover it fully."""
    coverage: dict[int, dict[str, bool]] = {}
    for path in tests(root):
        for test, hit in claimed(path):
            if hit["group"] == "R":
                is_full = hit["part"] is None
                coverage.setdefault(int(hit["number"]), {})[test] = is_full
    return coverage


def rows(root: Path) -> dict[str, bool]:
    """Map each covered case to whether an end-to-end test covers it."""
    is_real_by_row: dict[str, bool] = {}
    for path in tests(root):
        is_real = REAL in path.relative_to(root).parts
        for row in (*rows_named(path), *rows_claimed(path)):
            if row.partition("-")[0] in ROWS:
                is_real_by_row[row] = is_real_by_row.get(row, False) or is_real
    return is_real_by_row


def rows_named(path: Path) -> Iterator[str]:
    """Yield the case IDs in test names and parameter tables."""
    for hit in ROW.finditer(path.read_text("utf-8")):
        yield hit["row"] or hit["id"] or hit["named"].upper().replace("_", "-")


def rows_claimed(path: Path) -> Iterator[str]:
    """Yield the case IDs in test docstrings."""
    for _, hit in claimed(path):
        first = int(hit["number"])
        for number in range(first, int(hit["last"] or first) + 1):
            yield f"{hit['group']}-{number}"


def claimed(path: Path) -> Iterator[tuple[str, re.Match[str]]]:
    """Yield each claim with the name of its test."""
    text = path.read_text("utf-8")
    if not CLAIMS.search(text):
        return
    for node in ast.walk(ast.parse(text)):
        if not isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            continue
        if node.name.startswith("test_"):
            for sentence in CLAIMS.finditer(ast.get_docstring(node) or ""):
                for hit in CLAIM.finditer(sentence["claims"]):
                    yield node.name, hit


def tests(root: Path) -> list[Path]:
    """Return all Python files under tests, except the tools' tests."""
    return sorted(
        path
        for path in (root / "tests").rglob("*.py")
        if not path.is_relative_to(root / TOOL_TESTS)
    )


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
