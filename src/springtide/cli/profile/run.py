"""Runs the `springtide profile` commands and prints their results."""

from collections.abc import Iterable
from functools import partial
from typing import Final, Literal

from springtide.apps.groups import resolve_groups
from springtide.apps.profiles import comparison
from springtide.apps.profiles.capture import CaptureRequest, run
from springtide.apps.profiles.report import ProfileReport, ProfilesReport
from springtide.cli.exit_codes import USAGE, CommandError
from springtide.cli.flags import Flags
from springtide.cli.input import InputFlags, read_input
from springtide.cli.output.formats import DisplayFlags, as_documents, print_report
from springtide.cli.output.progress import CommandTimings, Stopwatch, open_reporter
from springtide.cli.output.stderr import write_error
from springtide.cli.output.terminal import standard_output
from springtide.cli.output.warning import warn
from springtide.cli.profile.table import render_check, render_list
from springtide.model.device_profile import Homogeneity, OnMismatch

RESOURCE: Final = "deviceprofile.springtide.io"


class CaptureFlags(Flags, frozen=True):
    input: InputFlags
    output: Literal["yaml", "json"]
    verbosity: int
    selector: str
    group: str
    by: str
    name: str
    homogeneity: str
    on_mismatch: str


class ProfileFlags(Flags, frozen=True):
    """The flags of `profile check` and `profile list`."""

    input: InputFlags
    display: DisplayFlags


def capture(flags: CaptureFlags) -> bool:
    """Print the captured profiles; return whether every node set produced one."""
    request = CaptureRequest(
        selector=flags.selector,
        group=flags.group,
        by=flags.by,
        name=flags.name,
        homogeneity=Homogeneity(flags.homogeneity),
        on_mismatch=OnMismatch(flags.on_mismatch),
    )
    with open_reporter(flags.verbosity) as reporter:
        decoded = read_input(*flags.input.resolve(), reporter=reporter)
        captured = run(resolve_groups(decoded) if flags.group else decoded, request)
    for note in captured.notes:
        write_error(f"Warning: {note}")
    for reason in captured.errors:
        write_error(f"Error: {reason}")
    if captured.documents:
        standard_output().write(as_documents(captured.documents, flags.output, is_compact=True))
    return not captured.errors


def check(flags: ProfileFlags) -> ProfilesReport:
    """Print and return the comparison of profiles with their nodes."""
    report, timings = build_report(flags)
    if not report.profiles:
        raise CommandError(
            "There is no device profile in the input. Pass a profile file, or read a cluster.",
            USAGE,
        )
    failing = [item for item in report.profiles if item.verdict in comparison.FAILING_VERDICTS]
    table = partial(render_check, report, timings)
    print_report(report, flags.display, table=table, names=partial(_names, failing))
    return report


def list_all(flags: ProfileFlags) -> None:
    """Print the list of profiles."""
    report, timings = build_report(flags)
    table = partial(render_list, report, timings)
    print_report(report, flags.display, table=table, names=partial(_names, report.profiles))


def build_report(flags: ProfileFlags) -> tuple[ProfilesReport, CommandTimings]:
    """Return the report and its timings, and print its problems with `--warnings`."""
    stopwatch = Stopwatch()
    with open_reporter(flags.display.verbosity) as reporter:
        decoded = read_input(*flags.input.resolve(), reporter=reporter)
        stopwatch.end_reading()
        report = comparison.run(decoded)
    if flags.display.warnings:
        warn(report.problems)
    return report, stopwatch.stop()


def _names(profiles: Iterable[ProfileReport]) -> str:
    return "\n".join(f"{RESOURCE}/{profile.name}" for profile in profiles)
