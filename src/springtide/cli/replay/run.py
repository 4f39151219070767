"""Runs `springtide replay` and prints its report."""

import sys
from collections.abc import Mapping
from functools import partial

from msgspec.structs import replace

from springtide.apps.replay import PodLifetime, ReplayReport, ReplayRequest, run, trace
from springtide.cli.flags import Flags
from springtide.cli.input import InputFlags, read_input
from springtide.cli.output.formats import DisplayFlags, print_report
from springtide.cli.output.progress import READING, CommandTimings, Stopwatch, open_reporter
from springtide.cli.output.warning import warn
from springtide.cli.replay import rows, table
from springtide.edge.files import read
from springtide.state.reporting.reporter import Reporter
from springtide.wire.documents import DecodedInput
from springtide.wire.trace import read_nodes, read_pods


class ReplayFlags(Flags, frozen=True):
    input: InputFlags
    display: DisplayFlags
    trace: str | None
    pods: str | None
    with_departures: bool
    policy: str
    against: str
    devices_only: bool
    limit: int | None


def execute(flags: ReplayFlags) -> ReplayReport:
    """Print and return the report."""
    with open_reporter(flags.display.verbosity) as reporter:
        report, timings = build_report(flags, reporter)
    if flags.display.warnings:
        warn(report.problems)
    print_report(
        report,
        flags.display,
        table=lambda style: table.render(report, timings, replace(style, limit=flags.limit)),
        names=partial(rows.as_names, report),
        csv=partial(rows.as_csv, report, has_headers=not flags.display.no_headers),
    )
    return report


def build_report(flags: ReplayFlags, reporter: Reporter) -> tuple[ReplayReport, CommandTimings]:
    """Return the report and its timings."""
    stopwatch = Stopwatch()
    decoded, lifetimes = _read(flags, reporter)
    stopwatch.end_reading()
    request = ReplayRequest(
        policy=flags.policy,
        against=flags.against,
        is_devices_only=flags.devices_only,
        stays=lifetimes,
    )
    return run(decoded, request, clock=stopwatch.clock, onlooker=reporter), stopwatch.stop()


def _read(flags: ReplayFlags, reporter: Reporter) -> tuple[DecodedInput, Mapping[str, PodLifetime]]:
    if flags.trace is None or flags.pods is None:
        return read_input(*flags.input.resolve(), reporter=reporter, keeps_order=True), {}
    reporter.progress.begin(READING)
    nodes, pods = (read((path,), sys.stdin.buffer)[0] for path in (flags.trace, flags.pods))
    trace_pods = read_pods(pods.data, source=pods.name)
    decoded = trace.as_input(read_nodes(nodes.data, source=nodes.name), trace_pods)
    lifetimes = trace.pod_lifetimes(trace_pods, source=pods.name) if flags.with_departures else {}
    return decoded, lifetimes
