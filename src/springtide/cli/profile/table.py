"""Text output of `springtide profile list` and `check`."""

from collections.abc import Iterator
from typing import Final

import click

from springtide.apps.profiles.report import ProfileReport, ProfilesReport, Verdict
from springtide.base.durations import SECOND_NS, format_duration
from springtide.cli.output.layout import TableStyle, paragraph, rows_table
from springtide.cli.output.notes import footer
from springtide.cli.output.progress import CommandTimings

_GOOD: Final = frozenset({Verdict.VERIFIED})
_LIST_HEADERS: Final = ("NAME", "DEVICES", "NODES", "STATUS", "ON MISMATCH")
_WIDE_HEADERS: Final = ("SELECTOR", "HOMOGENEITY", "TIMEOUT", "WHY")
_CHECK_HEADERS: Final = ("PROFILE", "DEVICES", "NODES", "STATUS", "WHY")
_NODE_HEADERS: Final = ("NODE", "PROFILE", "STATUS", "WHY")


def render_list(report: ProfilesReport, timings: CommandTimings, style: TableStyle) -> str:
    """Render one row per profile."""
    headers = (*_LIST_HEADERS, *_WIDE_HEADERS) if style.is_wide else _LIST_HEADERS
    sections = (
        [] if report.profiles else paragraph(report.summary, width=style.width),
        rows_table(headers, (_row(profile, style) for profile in report.profiles), style),
        footer(report.input.objects, report.problems, timings, style, verb="Compared"),
    )
    return _join(sections)


def render_check(report: ProfilesReport, timings: CommandTimings, style: TableStyle) -> str:
    """Render the profiles and the nodes that differ from them."""
    summary = paragraph(report.summary, width=style.width)
    rows = (
        (
            profile.name,
            profile.devices,
            _count(profile),
            profile.verdict.value,
            _capitalize(profile.why),
        )
        for profile in report.profiles
    )
    sections = (
        [click.style(line, bold=True) for line in summary],
        rows_table(_CHECK_HEADERS, rows, style),
        rows_table(_NODE_HEADERS, _nodes(report, style), style),
        footer(report.input.objects, report.problems, timings, style, verb="Compared"),
    )
    return _join(sections)


def _join(sections: tuple[list[str], ...]) -> str:
    return "\n\n".join("\n".join(lines) for lines in sections if lines)


def _row(profile: ProfileReport, style: TableStyle) -> tuple[str, ...]:
    status = f"{profile.verdict.value}, degraded" if profile.degraded else profile.verdict.value
    row = (profile.name, profile.devices, _count(profile), status, profile.on_mismatch)
    if not style.is_wide:
        return row
    timeout_ns = round(profile.registration_timeout_s * SECOND_NS)
    timeout = format_duration(timeout_ns) if timeout_ns else ""
    why = _capitalize(profile.why or profile.degraded)
    return (*row, profile.node_selector, profile.homogeneity, timeout, why)


def _count(profile: ProfileReport) -> str:
    return "" if profile.verdict is Verdict.INVALID else str(len(profile.nodes))


def _nodes(report: ProfilesReport, style: TableStyle) -> Iterator[tuple[str, ...]]:
    """Yield the nodes that do not match exactly, or all with `-o wide`."""
    for profile in report.profiles:
        for node in profile.nodes:
            if style.is_wide or node.verdict not in _GOOD:
                yield node.node, profile.name, node.verdict.value, _capitalize(node.why)


def _capitalize(why: str) -> str:
    return f"{why[:1].upper()}{why[1:]}"
