"""CSV and name output of `springtide replay`."""

from collections.abc import Iterator, Sequence
from typing import Final

from springtide.apps.replay.report import DevicesOn, DifferenceReport, ReplayReport
from springtide.base.escaping import escape_controls
from springtide.cli.output.formats import format_csv

COLUMNS: Final = ("order", "pod", "created", "change", "policy", "node", "devices", "reason")


def as_csv(report: ReplayReport, *, has_headers: bool) -> str:
    """Return one row per differing pod and policy."""
    rows = (row for difference in report.differences for row in _rows(difference))
    return format_csv(COLUMNS, rows, has_headers=has_headers)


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
