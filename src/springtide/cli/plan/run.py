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


def execute(question: PlanArgs, view: OutputOptions) -> PlanReport:
    """Print and return the report."""
    clock = MachineClock()
    with open_reporter(view.verbosity) as reporter:
        report, times = _build_report(question, clock, reporter)
    print_problems(report.problems, output=view.output, has_warnings=view.has_warnings)
    terminal = standard_output()
    text = _render(report, times, view, terminal)
    if text:
        terminal.write(text)
    for extender in report.extenders:
        if extender.is_missing:
            write_error(f"Error: {_extender_error(extender)}")
    return report


def _build_report(
    question: PlanArgs, clock: Clock, onlooker: Reporter
) -> tuple[PlanReport, table.CommandTimings]:
    started_s = clock.monotonic_s()
    found = read_input(
        question.paths,
        question.cluster,
        clock=clock,
        onlooker=onlooker,
        keeps_raws=question.calls_extenders,
    )
    found = resolve_groups(found, label=question.group_by_label)
    read_s = clock.monotonic_s()
    rng = SeededRng(question.seed)
    report = run(found, _request(question), clock=clock, rng=rng, onlooker=onlooker)
    planned_s = clock.monotonic_s()
    return report, table.CommandTimings(reading_s=read_s - started_s, planning_s=planned_s - read_s)


def _request(question: PlanArgs) -> PlanRequest:
    return PlanRequest(
        namespace=question.namespace,
        expanders=question.expanders,
        optimize_s=question.optimize_s,
        policies=PlacementPolicies(
            node=question.node_policy,
            device=question.device_policy,
            is_strict=question.is_strict,
            device_model=question.device_model,
        ),
        bounds=ScaleUpLimits(
            nodes_total_max=question.nodes_total_max,
            nodes_per_step_max=question.nodes_per_step_max,
            quotas=_quotas(question),
        ),
        manner=ScaleUpOptions(
            raises_to_minimum=question.raises_to_minimum,
            similarity=GroupSimilarity(ignored_labels=frozenset(question.ignored_labels))
            if question.balances
            else None,
        ),
        calls=ExtenderCallOptions(
            budget_s=question.extender_budget_s,
            calls_max=question.extender_calls_max,
            is_strict_tls=question.is_strict_tls,
        )
        if question.calls_extenders
        else None,
    )


def _extender_error(extender: ExtenderReport) -> str:
    return (
        f"The scheduler extender {extender.extender} failed ({extender.error}), so the pods that "
        "it manages count as unschedulable. Start it or correct its address, or omit "
        "--call-extenders to assume that it accepts every node."
    )


def _quotas(question: PlanArgs) -> tuple[CapacityQuota, ...]:
    limits = {CPU: question.cores_total_max, MEMORY: question.memory_total_max_gib << 30}
    given = {name: limit for name, limit in limits.items() if limit}
    for name, limit in question.others_total_max:
        # The lowest limit for a resource wins.
        given[name] = min(limit, given.get(name, limit))
    return (CapacityQuota(limits=tuple(given.items())),) if given else ()


def _render(
    report: PlanReport, times: table.CommandTimings, view: OutputOptions, terminal: Terminal
) -> str:
    match view.output:
        case "json":
            return formats.as_json(report)
        case "yaml":
            return formats.as_yaml(report)
        case "name":
            return formats.as_names(report)
        case "table" | "wide":
            style = table.TableStyle(
                is_wide=view.output == "wide",
                has_headers=view.has_headers,
                has_warnings=view.has_warnings,
                width=terminal.width,
            )
            return table.render(report, times, style)
        case _:
            assert_never(view.output)
