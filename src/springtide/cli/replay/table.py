"""Text output of `springtide replay`. Long lists are truncated unless `-o wide`."""

from collections.abc import Callable, Sequence
from typing import Final

import click

from springtide.apps.headroom.report import LimitReport
from springtide.apps.replay.report import (
    DecisionReport,
    DifferenceReport,
    FamilyReport,
    ReplayReport,
    RunReport,
)
from springtide.base.formatting import pluralize
from springtide.cli.headroom.table import gib
from springtide.cli.output.layout import TableStyle, paragraph, table
from springtide.cli.output.notes import footer, note_lines
from springtide.cli.output.progress import CommandTimings
from springtide.cli.replay.rows import devices

REASONS_MAX: Final = 5
NODES_MAX: Final = 5
REJECTIONS_MAX: Final = 1
NAME_MAX: Final = 16
"""On narrow terminals, longer policy names wrap at the slash."""

Row = tuple[str, ...]


def render(report: ReplayReport, timings: CommandTimings, style: TableStyle) -> str:
    sections: tuple[Sequence[str], ...] = (
        [click.style(line, bold=True) for line in paragraph(report.summary, width=style.width)],
        _runs(report, style),
        _emptied(report, style),
        _differences(report, style),
        _skipped(report, style),
        note_lines(report.input, style, report.not_evaluated),
        footer(report.input.objects, report.problems, timings, style, verb="Replayed"),
    )
    return "\n\n".join("\n".join(lines) for lines in sections if lines)


def _runs(report: ReplayReport, style: TableStyle) -> list[str]:
    if not report.pods:
        return []
    runs = report.runs
    headers = ["POLICY", *_headers(runs, style)]
    rows: list[Row] = [
        _row("pods placed", runs, lambda run: str(run.placed)),
        _row("pods rejected", runs, lambda run: str(run.refused)),
        *_reasons(runs, style),
        _row("nodes in use", runs, lambda run: str(run.nodes_in_use)),
    ]
    for index, family in enumerate(runs[0].families):
        name = f"{family.family} " if len(runs[0].families) > 1 else ""
        rows.extend(_family_rows(name, [run.families[index] for run in runs]))
    return table(
        headers,
        rows,
        width=style.width,
        first_colour="green",
        is_comparison=True,
        has_headers=style.has_headers,
    )


def _headers(runs: Sequence[RunReport], style: TableStyle) -> list[str]:
    names = [run.policy.upper() for run in runs]
    if not style.is_narrow:
        return names
    return [name if len(name) <= NAME_MAX else name.replace("/", "/ ") for name in names]


def _row(title: str, runs: Sequence[RunReport], cell: Callable[[RunReport], str]) -> Row:
    return (title, *map(cell, runs))


def _reasons(runs: Sequence[RunReport], style: TableStyle) -> list[Row]:
    """Return one row per rejection reason, the most frequent first."""
    counts = [{entry.reason: entry.pods for entry in run.reasons} for run in runs]
    reasons = sorted(
        {reason for by_reason in counts for reason in by_reason},
        key=lambda reason: (-max(by_reason.get(reason, 0) for by_reason in counts), reason),
    )
    shown = reasons[: style.max_items(REASONS_MAX)]
    rows = [
        (f"  {reason}", *(str(by_reason.get(reason, 0)) for by_reason in counts))
        for reason in shown
    ]
    omitted = reasons[len(shown) :]
    if omitted:
        sums = (sum(by_reason.get(reason, 0) for reason in omitted) for by_reason in counts)
        rows.append((f"  {len(omitted)} other reasons", *map(str, sums)))
    return rows


def _family_rows(name: str, families: Sequence[FamilyReport]) -> list[Row]:
    rows = [
        (f"{name}devices in use", *(f"{family.in_use} of {family.devices}" for family in families)),
        (f"{name}device memory in use", *map(_memory, families)),
    ]
    if any(family.cores_used for family in families):
        rows.append((f"{name}device cores in use", *map(_cores, families)))
    if any(family.unusable_mib for family in families):
        rows.append((f"{name}fragmentation", *map(_fragmentation, families)))
    return rows


def _memory(family: FamilyReport) -> str:
    return _percentage(
        family.memory_used_mib, family.memory_mib, f" of {gib(family.memory_mib)} GiB"
    )


def _cores(family: FamilyReport) -> str:
    return _percentage(family.cores_used, family.cores, "")


def _fragmentation(family: FamilyReport) -> str:
    if not family.free_mib:
        return "no free memory"
    return f"{gib(family.unusable_mib)} of {gib(family.free_mib)} GiB"


def _percentage(part: int, whole: int, suffix: str) -> str:
    """Format a percentage with one decimal, since policies often differ by that little."""
    return f"{part * 100 / whole:.1f}%{suffix}" if whole else "none"


def _emptied(report: ReplayReport, style: TableStyle) -> list[str]:
    rows = [(run.policy, _nodes(run.emptied, style)) for run in report.runs if run.emptied]
    headers = ("POLICY", "NODES LEFT EMPTY")
    if not rows:
        return []
    return table(
        headers,
        rows,
        width=style.width,
        first_colour="green",
        is_comparison=True,
        has_headers=style.has_headers,
    )


def _nodes(names: Sequence[str], style: TableStyle) -> str:
    shown = names[: style.max_items(NODES_MAX)]
    omitted = len(names) - len(shown)
    return " ".join([*shown, f"and {omitted} more"] if omitted else shown)


def _differences(report: ReplayReport, style: TableStyle) -> list[str]:
    shown = report.differences[: style.rows_max]
    omitted = len(report.differences) - len(shown)
    runs = report.runs if style.is_wide else report.runs[:2]
    lines: list[str] = []
    if shown:
        lines = table(
            ["DIFFERING POD", *_headers(runs, style)],
            [_difference(difference, len(runs), style) for difference in shown],
            is_comparison=True,
            width=style.width,
            first_colour="cyan",
            has_headers=style.has_headers,
        )
    if omitted:
        lines.append(f"... and {omitted} more; --limit or -o wide lists them.")
    return lines


def _difference(difference: DifferenceReport, runs: int, style: TableStyle) -> Row:
    return (
        difference.pod,
        *(_decision(decision, style) for decision in difference.decisions[:runs]),
    )


def _decision(decision: DecisionReport, style: TableStyle) -> str:
    if decision.node:
        positions = devices(decision.devices)
        return f"{decision.node} [{positions}]" if positions else decision.node
    rejections = decision.refusals[: style.max_items(REJECTIONS_MAX)]
    if not rejections[0].nodes:
        return rejections[0].reason
    return f"rejected: {', '.join(map(_rejection, rejections))}"


def _rejection(limit: LimitReport) -> str:
    return f"{limit.reason} on {pluralize(limit.nodes, 'node')}"


def _skipped(report: ReplayReport, style: TableStyle) -> list[str]:
    reasons: dict[str, list[str]] = {}
    for item in report.apart:
        reasons.setdefault(item.reason, []).append(item.pod)
    rows = [(_nodes(pods, style), reason) for reason, pods in reasons.items()]
    if not rows:
        return []
    headers = ("SKIPPED", "REASON")
    return table(
        headers, rows, width=style.width, first_colour="cyan", has_headers=style.has_headers
    )
