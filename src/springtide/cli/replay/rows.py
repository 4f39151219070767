"""CSV and name output of `springtide replay`."""

import csv
import io
from collections.abc import Iterator, Sequence
from typing import Final

from springtide.apps.replay.report import DevicesOn, DifferenceReport, ReplayReport
from springtide.base.escaping import escape_controls, escape_csv_row

COLUMNS: Final = ("order", "pod", "created", "change", "policy", "node", "devices", "reason")


def as_csv(report: ReplayReport, *, has_headers: bool) -> str:
    """Return one row per differing pod and policy."""
    buffer = io.StringIO()
    writer = csv.writer(buffer, lineterminator="\n")
    if has_headers:
        writer.writerow(COLUMNS)
    for difference in report.differences:
        writer.writerows(map(escape_csv_row, _rows(difference)))
    return buffer.getvalue().rstrip("\n")


def as_names(report: ReplayReport) -> str:
    """Return the differing pods, one per line, in the form that `why` accepts."""
    return "\n".join(f"pod/{escape_controls(difference.pod)}" for difference in report.differences)


def devices(by_family: Sequence[DevicesOn]) -> str:
    """Return the positions of devices, with their families where there are several."""
    if len(by_family) == 1:
        return _positions(by_family[0])
    return " ".join(f"{entry.family}:{_positions(entry)}" for entry in by_family)


def _positions(entry: DevicesOn) -> str:
    return ",".join(map(str, entry.positions))


def _rows(difference: DifferenceReport) -> Iterator[tuple[str | int, ...]]:
    common = (difference.order, difference.pod, difference.created, difference.change)
    for decision in difference.decisions:
        placement = (decision.node, devices(decision.devices))
        yield (*common, decision.policy, *placement, decision.reason)
