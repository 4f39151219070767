"""Runs `springtide plan` and prints its report."""

from typing import Literal, assert_never

import msgspec

from springtide.apps.groups import resolve_groups
from springtide.apps.plan import PlanReport, PlanRequest, run
from springtide.base.clock import Clock
from springtide.base.resource_names import CPU, MEMORY
from springtide.cli.input import read_input
from springtide.cli.options import ClusterOptions
from springtide.cli.output import formats
from springtide.cli.output.progress import open_reporter
from springtide.cli.output.stderr import write_error
from springtide.cli.output.terminal import Terminal, standard_output
from springtide.cli.output.warning import print_problems
from springtide.cli.plan import table
from springtide.edge.machine import MachineClock, SeededRng
from springtide.engine.scaleup.inputs import ScaleUpLimits, ScaleUpOptions
from springtide.engine.scaleup.quotas import CapacityQuota
from springtide.engine.scaleup.similarity import GroupSimilarity
from springtide.model.device_model import DeviceModelOption
from springtide.state.extenders.call_budget import ExtenderCallOptions
from springtide.state.registry import PlacementPolicies
from springtide.state.report import ExtenderReport
from springtide.state.reporter import Reporter


class PlanArgs(msgspec.Struct, frozen=True, kw_only=True):
    paths: tuple[str, ...]
    expanders: tuple[str, ...]
    seed: int
    nodes_total_max: int
    nodes_per_step_max: int
    node_policy: str
    device_policy: str
    is_strict: bool = False
    device_model: DeviceModelOption = "auto"
    cluster: ClusterOptions | None = None
    group_by_label: str = ""
    namespace: str = ""
    balances: bool = False
    ignored_labels: tuple[str, ...] = ()
    cores_total_max: int = 0
    memory_total_max_gib: int = 0
    calls_extenders: bool = False
    extender_budget_s: float = 0.0
    extender_calls_max: int = 0
    is_strict_tls: bool = False
    others_total_max: tuple[tuple[str, int], ...] = ()
    raises_to_minimum: bool = False
    optimize_s: float | None = None


class OutputOptions(msgspec.Struct, frozen=True, kw_only=True):
    output: Literal["table", "wide", "json", "yaml", "name"]
    has_headers: bool
    has_warnings: bool
    verbosity: int = 0


def execute(args: PlanArgs, options: OutputOptions) -> PlanReport:
    """Print and return the report."""
    clock = MachineClock()
    with open_reporter(options.verbosity) as reporter:
        report, timings = _build_report(args, clock, reporter)
    print_problems(report.problems, output=options.output, has_warnings=options.has_warnings)
    terminal = standard_output()
    text = _render(report, timings, options, terminal)
    if text:
        terminal.write(text)
    for extender in report.extenders:
        if extender.is_missing:
            write_error(f"Error: {_extender_error(extender)}")
    return report


def _build_report(
    args: PlanArgs, clock: Clock, reporter: Reporter
) -> tuple[PlanReport, table.CommandTimings]:
    started_s = clock.monotonic_s()
    decoded = read_input(
        args.paths,
        args.cluster,
        clock=clock,
        reporter=reporter,
        keeps_raws=args.calls_extenders,
    )
    decoded = resolve_groups(decoded, label=args.group_by_label)
    read_s = clock.monotonic_s()
    rng = SeededRng(args.seed)
    report = run(decoded, _request(args), clock=clock, rng=rng, onlooker=reporter)
    planned_s = clock.monotonic_s()
    return report, table.CommandTimings(reading_s=read_s - started_s, planning_s=planned_s - read_s)


def _request(args: PlanArgs) -> PlanRequest:
    return PlanRequest(
        namespace=args.namespace,
        expanders=args.expanders,
        optimize_s=args.optimize_s,
        policies=PlacementPolicies(
            node=args.node_policy,
            device=args.device_policy,
            is_strict=args.is_strict,
            device_model=args.device_model,
        ),
        bounds=ScaleUpLimits(
            nodes_total_max=args.nodes_total_max,
            nodes_per_step_max=args.nodes_per_step_max,
            quotas=_quotas(args),
        ),
        manner=ScaleUpOptions(
            raises_to_minimum=args.raises_to_minimum,
            similarity=GroupSimilarity(ignored_labels=frozenset(args.ignored_labels))
            if args.balances
            else None,
        ),
        calls=ExtenderCallOptions(
            budget_s=args.extender_budget_s,
            calls_max=args.extender_calls_max,
            is_strict_tls=args.is_strict_tls,
        )
        if args.calls_extenders
        else None,
    )


def _extender_error(extender: ExtenderReport) -> str:
    return (
        f"The scheduler extender {extender.extender} failed ({extender.error}), so the pods that "
        "it manages count as unschedulable. Start it or correct its address, or omit "
        "--call-extenders to assume that it accepts every node."
    )


def _quotas(args: PlanArgs) -> tuple[CapacityQuota, ...]:
    limits = {CPU: args.cores_total_max, MEMORY: args.memory_total_max_gib << 30}
    maximums = {name: limit for name, limit in limits.items() if limit}
    for name, limit in args.others_total_max:
        # The lowest limit for a resource wins.
        maximums[name] = min(limit, maximums.get(name, limit))
    return (CapacityQuota(limits=tuple(maximums.items())),) if maximums else ()


def _render(
    report: PlanReport, timings: table.CommandTimings, options: OutputOptions, terminal: Terminal
) -> str:
    match options.output:
        case "json":
            return formats.as_json(report)
        case "yaml":
            return formats.as_yaml(report)
        case "name":
            return formats.as_names(report)
        case "table" | "wide":
            style = table.TableStyle(
                is_wide=options.output == "wide",
                has_headers=options.has_headers,
                has_warnings=options.has_warnings,
                width=terminal.width,
            )
            return table.render(report, timings, style)
        case _:
            assert_never(options.output)
