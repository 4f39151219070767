"""Runs `springtide why` and prints its report."""

from typing import assert_never

import msgspec

from springtide.apps.groups import resolve_groups
from springtide.apps.why import WhyReport, WhyRequest, run
from springtide.apps.why.pod_selection import PodSelection
from springtide.base.clock import Clock
from springtide.base.escaping import escape_controls
from springtide.cli.input import read_input
from springtide.cli.options import ClusterOptions
from springtide.cli.output import formats
from springtide.cli.output.progress import open_reporter
from springtide.cli.output.terminal import Terminal, standard_output
from springtide.cli.output.warning import print_problems
from springtide.cli.plan.run import OutputOptions
from springtide.cli.plan.table import CommandTimings, TableStyle
from springtide.cli.why import remote, table
from springtide.edge.machine import MachineClock
from springtide.model.device_model import DeviceModelOption
from springtide.state.registry import PlacementPolicies
from springtide.state.reporter import Reporter

__all__ = ["OutputOptions", "WhyArgs", "execute"]


class WhyArgs(msgspec.Struct, frozen=True, kw_only=True):
    """Parsed arguments. With `queries_extender`, a running extender is tried first."""

    paths: tuple[str, ...]
    pods: tuple[str, ...]
    namespace: str
    selector: str
    shows_all_nodes: bool
    node_policy: str
    device_policy: str
    is_strict: bool = False
    device_model: DeviceModelOption = "auto"
    cluster: ClusterOptions | None = None
    group_by_label: str = ""
    server: str = ""
    skips_verification: bool = False
    queries_extender: bool = False


def execute(args: WhyArgs, options: OutputOptions) -> WhyReport:
    """Print and return the report."""
    with open_reporter(options.verbosity) as reporter:
        report, timings = _explain(args, MachineClock(), reporter)
    print_problems(report.problems, output=options.output, has_warnings=options.has_warnings)
    terminal = standard_output()
    text = _render(report, timings, options, terminal)
    if text:
        terminal.write(text)
    return report


def _explain(args: WhyArgs, clock: Clock, reporter: Reporter) -> tuple[WhyReport, CommandTimings]:
    started_s = clock.monotonic_s()
    remote_report = _query_extender(args, reporter)
    if remote_report is not None:
        return remote_report, CommandTimings(
            reading_s=clock.monotonic_s() - started_s, planning_s=0.0
        )
    decoded = read_input(args.paths, args.cluster, clock=clock, reporter=reporter)
    decoded = resolve_groups(decoded, label=args.group_by_label)
    read_s = clock.monotonic_s()
    report = run(decoded, _request(args), clock=clock, onlooker=reporter)
    explained_s = clock.monotonic_s()
    return report, CommandTimings(reading_s=read_s - started_s, planning_s=explained_s - read_s)


def _query_extender(args: WhyArgs, reporter: Reporter) -> WhyReport | None:
    """Return a running extender's report, or None to evaluate locally."""
    if args.cluster is None or not args.queries_extender:
        return None
    query = remote.RemoteWhyQuery(
        selection=_pod_selection(args), shows_all_nodes=args.shows_all_nodes
    )
    if not args.server:
        report = remote.query_cluster(args.cluster, query, reporter=reporter)
        # The extender caches only a few kinds; the cluster has the others.
        return (
            None if report and any(problem.is_blocking for problem in report.problems) else report
        )
    server = remote.ExtenderAddress(url=args.server, skips_verification=args.skips_verification)
    return remote.query_server(server, query, timeout_s=args.cluster.timeout_s)


def _pod_selection(args: WhyArgs) -> PodSelection:
    return PodSelection(pods=args.pods, namespace=args.namespace, selector=args.selector)


def _request(args: WhyArgs) -> WhyRequest:
    return WhyRequest(
        names=_pod_selection(args),
        policies=PlacementPolicies(
            node=args.node_policy,
            device=args.device_policy,
            is_strict=args.is_strict,
            device_model=args.device_model,
        ),
        tells_all_nodes=args.shows_all_nodes,
    )


def _render(
    report: WhyReport, timings: CommandTimings, options: OutputOptions, terminal: Terminal
) -> str:
    match options.output:
        case "json":
            return formats.as_json(report)
        case "yaml":
            return formats.as_yaml(report)
        case "name":
            return "\n".join(
                f"pod/{escape_controls(name)}"
                for item in report.pods
                if not item.fits
                for name in item.pods
            )
        case "table" | "wide":
            style = TableStyle(
                is_wide=options.output == "wide",
                has_headers=options.has_headers,
                has_warnings=options.has_warnings,
                width=terminal.width,
            )
            return table.render(report, timings, style)
        case _:
            assert_never(options.output)
