"""Runs `springtide replay` and prints its report."""

import sys
from collections.abc import Mapping
from typing import Literal, assert_never

import msgspec

from springtide.apps.replay import PodLifetime, ReplayReport, ReplayRequest, run, trace
from springtide.base.clock import Clock
from springtide.cli.input import read_input
from springtide.cli.options import ClusterOptions
from springtide.cli.output import formats
from springtide.cli.output.progress import READING, open_reporter
from springtide.cli.output.terminal import Terminal, standard_output
from springtide.cli.output.warning import warn
from springtide.cli.replay import rows, table
from springtide.edge.files import read
from springtide.edge.machine import MachineClock
from springtide.state.reporter import NULL_REPORTER, Reporter
from springtide.wire.documents import DecodedInput
from springtide.wire.trace import read_nodes, read_pods


class ReplayArgs(msgspec.Struct, frozen=True, kw_only=True):
    """Parsed arguments. `trace` holds the paths of the node and pod files."""

    paths: tuple[str, ...] = ()
    cluster: ClusterOptions | None = None
    trace: tuple[str, str] | None = None
    has_departures: bool = False
    policy: str
    against: str
    is_devices_only: bool = False


class ReplayOutput(msgspec.Struct, frozen=True, kw_only=True):
    output: Literal["table", "wide", "json", "yaml", "csv", "name"]
    limit: int | None = None
    has_headers: bool = True
    has_warnings: bool = False
    verbosity: int = 0


def execute(args: ReplayArgs, options: ReplayOutput) -> ReplayReport:
    """Print and return the report."""
    with open_reporter(options.verbosity) as reporter:
        report, timings = build_report(args, reporter)
    if options.has_warnings:
        warn(report.problems)
    terminal = standard_output()
    text = _render(report, timings, options, terminal)
    if text:
        terminal.write(text)
    return report


def build_report(
    args: ReplayArgs, reporter: Reporter = NULL_REPORTER
) -> tuple[ReplayReport, table.ReplayTimings]:
    """Return the report and its timings."""
    clock = MachineClock()
    started_s = clock.monotonic_s()
    decoded, lifetimes = _read(args, clock, reporter)
    read_s = clock.monotonic_s()
    request = ReplayRequest(
        policy=args.policy,
        against=args.against,
        is_devices_only=args.is_devices_only,
        stays=lifetimes,
    )
    report = run(decoded, request, clock=clock, onlooker=reporter)
    timings = table.ReplayTimings(
        reading_s=read_s - started_s, replaying_s=clock.monotonic_s() - read_s
    )
    return report, timings


def _read(
    args: ReplayArgs, clock: Clock, reporter: Reporter
) -> tuple[DecodedInput, Mapping[str, PodLifetime]]:
    if args.trace is None:
        decoded = read_input(
            args.paths, args.cluster, clock=clock, reporter=reporter, keeps_order=True
        )
        return decoded, {}
    reporter.progress.begin(READING)
    nodes, pods = (read((path,), sys.stdin.buffer)[0] for path in args.trace)
    trace_pods = read_pods(pods.data, source=pods.name)
    decoded = trace.as_input(read_nodes(nodes.data, source=nodes.name), trace_pods)
    return decoded, trace.pod_lifetimes(trace_pods, source=pods.name) if args.has_departures else {}


def _render(
    report: ReplayReport, timings: table.ReplayTimings, options: ReplayOutput, terminal: Terminal
) -> str:
    match options.output:
        case "json":
            return formats.as_json(report)
        case "yaml":
            return formats.as_yaml(report)
        case "csv":
            return rows.as_csv(report, has_headers=options.has_headers)
        case "name":
            return rows.as_names(report)
        case "table" | "wide":
            style = table.ReplayStyle(
                is_wide=options.output == "wide",
                limit=options.limit,
                has_headers=options.has_headers,
                has_warnings=options.has_warnings,
                width=terminal.width,
            )
            return table.render(report, timings, style)
        case _:
            assert_never(options.output)
