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
    flags: Mapping[str, str],
    *,
    output: Literal["yaml", "json"],
    verbosity: int = 0,
) -> bool:
    """Print the captured profiles; return whether every node set produced one."""
    clock = MachineClock()
    with open_reporter(verbosity) as reporter:
        decoded = read_input(source.paths, source.cluster, clock=clock, reporter=reporter)
        if flags["group"]:
            decoded = resolve_groups(decoded)
        request = capturing.CaptureRequest(
            selector=flags["selector"],
            group=flags["group"],
            by=flags["by"],
            name=flags["name"],
            homogeneity=Homogeneity(flags["homogeneity"]),
            on_mismatch=OnMismatch(flags["on_mismatch"]),
        )
        captured = capturing.run(decoded, request)
    for note in captured.notes:
        write_error(f"Warning: {note}")
    for reason in captured.errors:
        write_error(f"Error: {reason}")
    if captured.documents:
        standard_output().write(formats.as_documents(captured.documents, output, is_compact=True))
    return not captured.errors


def check(source: ProfileInput, options: ProfileOutput) -> ProfilesReport:
    """Print and return the comparison of profiles with their nodes."""
    report, timings = _report_with_warnings(source, options)
    if not report.profiles:
        raise CommandError(
            "There is no device profile in the input. Pass a profile file, or read a cluster.",
            USAGE,
        )
    _print(report, timings, options, is_check=True)
    return report


def list_all(source: ProfileInput, options: ProfileOutput) -> ProfilesReport:
    """Print and return the list of profiles."""
    report, timings = _report_with_warnings(source, options)
    _print(report, timings, options, is_check=False)
    return report


def _report_with_warnings(
    source: ProfileInput, options: ProfileOutput
) -> tuple[ProfilesReport, CommandTimings]:
    with open_reporter(options.verbosity) as reporter:
        report, timings = build_report(source, reporter)
    if options.warnings:
        warn(report.problems)
    return report, timings


def build_report(source: ProfileInput, reporter: Reporter) -> tuple[ProfilesReport, CommandTimings]:
    """Return the report and its timings."""
    clock = MachineClock()
    started_s = clock.monotonic_s()
    decoded = read_input(source.paths, source.cluster, clock=clock, reporter=reporter)
    read_s = clock.monotonic_s()
    report = comparison.run(decoded)
    return report, CommandTimings(
        reading_s=read_s - started_s, planning_s=clock.monotonic_s() - read_s
    )


def _print(
    report: ProfilesReport, timings: CommandTimings, options: ProfileOutput, *, is_check: bool
) -> None:
    terminal = standard_output()
    match options.output:
        case "json":
            text = formats.as_json(report)
        case "yaml":
            text = formats.as_yaml(report)
        case "name":
            text = _names(report, is_check=is_check)
        case "table" | "wide":
            style = TableStyle(
                is_wide=options.output == "wide",
                has_headers=not options.no_headers,
                has_warnings=options.warnings,
                width=terminal.width,
            )
            render = table.render_check if is_check else table.render_list
            text = render(report, timings, style)
        case _:
            assert_never(options.output)
    if text:
        terminal.write(text)


def _names(report: ProfilesReport, *, is_check: bool) -> str:
    """Return one resource name per line; for a check, only the failing profiles."""
    return "\n".join(
        f"{RESOURCE}/{profile.name}"
        for profile in report.profiles
        if not is_check or profile.verdict in comparison.FAILING_VERDICTS
    )
