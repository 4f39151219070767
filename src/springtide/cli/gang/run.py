"""Runs `springtide gang plan` and `springtide gang simulate`, and prints their reports."""

from springtide.apps.gang.plan import plan_gangs
from springtide.apps.gang.report import GangPlanReport, GangSimulationReport
from springtide.apps.gang.simulation import SimulationOptions, simulate
from springtide.cli.gang import plot, table
from springtide.cli.input import read_input
from springtide.cli.options import ClusterOptions
from springtide.cli.output import formats
from springtide.cli.output.progress import open_reporter
from springtide.cli.output.terminal import standard_output
from springtide.cli.output.warning import warn
from springtide.edge.files import write
from springtide.edge.machine import MachineClock
from springtide.state.registry import PlacementPolicies
from springtide.state.reporter import Reporter
from springtide.wire.documents import DecodedInput


def print_plan(
    paths: tuple[str, ...],
    cluster: ClusterOptions | None,
    *,
    previous: tuple[str, ...],
    policies: PlacementPolicies,
    output: str,
) -> GangPlanReport:
    """Print and return the plan."""
    with open_reporter(0) as reporter:
        decoded, earlier = _read(paths, cluster, reporter), _read(previous, None, reporter)
        report = plan_gangs(decoded, previous=earlier, policies=policies)
    _print(report, output)
    return report


def print_simulation(
    paths: tuple[str, ...],
    cluster: ClusterOptions | None,
    options: SimulationOptions,
    *,
    output: str,
    svg: str | None,
) -> GangSimulationReport:
    """Print and return the result of a simulation."""
    with open_reporter(0) as reporter:
        report = simulate(_read(paths, cluster, reporter), options, reporter.progress)
    if svg is not None:
        write(svg, plot.timeline_svg(report).encode())
    _print(report, output)
    return report


def _read(
    paths: tuple[str, ...], cluster: ClusterOptions | None, reporter: Reporter
) -> DecodedInput:
    return read_input(
        paths, cluster, clock=MachineClock(), reporter=reporter, with_preferences=True
    )


def _print(report: GangPlanReport | GangSimulationReport, output: str) -> None:
    warn(report.problems)
    terminal = standard_output()
    if output == "table":
        terminal.write(table.render(report, terminal.width))
    else:
        terminal.write(formats.as_json(report) if output == "json" else formats.as_yaml(report))
