"""Reads and writes counts.txt."""

import fcntl
from pathlib import Path

from tests.work.cases import CASES, Case

PATH = Path(__file__).with_name("counts.txt")
REGENERATE = "SPRINGTIDE_REGENERATE=1 make work"
HEADER = f"""\
# Calls of the package's own functions, on a small and a large input. See README.md.
# `{REGENERATE}` writes this file. A ratio compares a case with its twin.
"""
ROW = "{:<28}{:>6}{:>11}{:>6}{:>11}  {:<14}{:>7}{:>7}"

Counts = dict[str, dict[int, int]]
"""The calls by the name of a case and the size of its input."""


def read() -> Counts:
    return _parse(PATH.read_text())


def record(name: str, calls: dict[int, int]) -> None:
    """Replace the counts of one case. Other processes may do the same for their cases."""
    with PATH.open("r+") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        text = render(_parse(file.read()) | {name: calls})
        file.seek(0)
        file.truncate()
        file.write(text)


def render(counts: Counts) -> str:
    """Return the file in the order of the cases, without the counts that no case has any more."""
    lines = [ROW.format("# case", "size", "calls", "size", "calls", "twin", "ratio", "ratio")]
    subject = ""
    for case in CASES.values():
        if not has_both_sizes(counts, case):
            continue
        if case.subject != subject:
            subject = case.subject
            lines.append("")
        lines.append(_row(case, counts).rstrip())
    return HEADER + "\n".join(lines) + "\n"


def has_both_sizes(counts: Counts, case: Case) -> bool:
    return tuple(counts.get(case.name, ())) == case.sizes


def _row(case: Case, counts: Counts) -> str:
    own, (small, large) = counts[case.name], case.sizes
    twin = counts.get(f"{case.subject}/{case.twin}", {})
    ratios = [f"{own[size] / twin[size]:.1f}" if size in twin else "" for size in case.sizes]
    return ROW.format(
        case.name, small, f"{own[small]:,}", large, f"{own[large]:,}", case.twin, *ratios
    )


def _parse(text: str) -> Counts:
    counts = {}
    for line in text.splitlines():
        if line and not line.startswith("#"):
            name, *cells = line.replace(",", "").split()
            small, small_calls, large, large_calls = map(int, cells[:4])
            counts[name] = {small: small_calls, large: large_calls}
    return counts
