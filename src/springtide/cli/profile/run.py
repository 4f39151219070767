"""Runs the `springtide profile` commands and prints their results."""

from collections.abc import Mapping
from typing import Final, Literal, assert_never

import msgspec

from springtide.apps.groups import resolve_groups
from springtide.apps.profiles import capture as capturing
from springtide.apps.profiles import comparison
from springtide.apps.profiles.report import ProfilesReport
from springtide.cli.exit_codes import USAGE, CommandError
from springtide.cli.input import read_input
from springtide.cli.options import ClusterOptions
from springtide.cli.output import formats
from springtide.cli.output.progress import open_reporter
from springtide.cli.output.stderr import write_error
from springtide.cli.output.terminal import standard_output
from springtide.cli.output.warning import warn
from springtide.cli.plan.table import CommandTimings, TableStyle
from springtide.cli.profile import table
from springtide.edge.machine import MachineClock
from springtide.model.device_profile import Homogeneity, OnMismatch
from springtide.state.reporter import Reporter

RESOURCE: Final = "deviceprofile.springtide.io"


class ProfileInput(msgspec.Struct, frozen=True, kw_only=True):
    paths: tuple[str, ...]
    cluster: ClusterOptions | None


class ProfileOutput(msgspec.Struct, frozen=True, kw_only=True):
    """Output options, named like the click parameters."""

    output: Literal["table", "wide", "json", "yaml", "name"]
    warnings: bool = False
    no_headers: bool = False
    verbosity: int = 0


def capture(
    source: ProfileInput,
    wanted: Mapping[str, str],
    *,
    output: Literal["yaml", "json"],
    verbosity: int = 0,
) -> bool:
    """Print the captured profiles; return whether every node set produced one."""
    clock = MachineClock()
    with open_reporter(verbosity) as onlooker:
        found = read_input(source.paths, source.cluster, clock=clock, onlooker=onlooker)
        if wanted["group"]:
            found = resolve_groups(found)
        request = capturing.CaptureRequest(
            selector=wanted["selector"],
            group=wanted["group"],
            by=wanted["by"],
            name=wanted["name"],
            homogeneity=Homogeneity(wanted["homogeneity"]),
            on_mismatch=OnMismatch(wanted["on_mismatch"]),
        )
        captured = capturing.run(found, request)
    for note in captured.notes:
        write_error(f"Warning: {note}")
    for reason in captured.refused:
        write_error(f"Error: {reason}")
    if captured.documents:
        standard_output().write(formats.as_documents(captured.documents, output, is_compact=True))
    return not captured.refused


def check(source: ProfileInput, view: ProfileOutput) -> ProfilesReport:
    """Print and return the comparison of profiles with their nodes."""
    report, times = _report_with_warnings(source, view)
    if not report.profiles:
        raise CommandError(
            "There is no device profile in the input. Pass a profile file, or read a cluster.",
            USAGE,
        )
    _print(report, times, view, is_check=True)
    return report


def list_all(source: ProfileInput, view: ProfileOutput) -> ProfilesReport:
    """Print and return the list of profiles."""
    report, times = _report_with_warnings(source, view)
    _print(report, times, view, is_check=False)
    return report


def _report_with_warnings(
    source: ProfileInput, view: ProfileOutput
) -> tuple[ProfilesReport, CommandTimings]:
    with open_reporter(view.verbosity) as onlooker:
        report, times = build_report(source, onlooker)
    if view.warnings:
        warn(report.problems)
    return report, times


def build_report(source: ProfileInput, onlooker: Reporter) -> tuple[ProfilesReport, CommandTimings]:
    """Return the report and its timings."""
    clock = MachineClock()
    started_s = clock.monotonic_s()
    found = read_input(source.paths, source.cluster, clock=clock, onlooker=onlooker)
    read_s = clock.monotonic_s()
    report = comparison.run(found)
    return report, CommandTimings(
        reading_s=read_s - started_s, planning_s=clock.monotonic_s() - read_s
    )


def _print(
    report: ProfilesReport, times: CommandTimings, view: ProfileOutput, *, is_check: bool
) -> None:
    terminal = standard_output()
    match view.output:
        case "json":
            text = formats.as_json(report)
        case "yaml":
            text = formats.as_yaml(report)
        case "name":
            text = _names(report, is_check=is_check)
        case "table" | "wide":
            style = TableStyle(
                is_wide=view.output == "wide",
                has_headers=not view.no_headers,
                has_warnings=view.warnings,
                width=terminal.width,
            )
            render = table.render_check if is_check else table.render_list
            text = render(report, times, style)
        case _:
            assert_never(view.output)
    if text:
        terminal.write(text)


def _names(report: ProfilesReport, *, is_check: bool) -> str:
    """Return one resource name per line; for a check, only the failing profiles."""
    return "\n".join(
        f"{RESOURCE}/{each.name}"
        for each in report.profiles
        if not is_check or each.verdict in comparison.FAILING_VERDICTS
    )
