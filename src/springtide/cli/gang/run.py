"""Runs `springtide gang plan` and `springtide gang simulate`, and prints their reports."""

from springtide.apps.gang.plan import plan_gangs
from springtide.apps.gang.report import GangPlanReport, GangSimulationReport
from springtide.apps.gang.simulation import SimulationOptions, simulate
from springtide.cli.flags import Flags, PolicyFlags
from springtide.cli.gang import plot, table
from springtide.cli.input import InputFlags, current_time_s, read_input
from springtide.cli.output.formats import DisplayFlags, print_report
from springtide.cli.output.progress import open_reporter
from springtide.cli.output.warning import print_problems, warn
from springtide.edge.files import write
from springtide.state.gang_policies.gang_settings import read_settings, reject_invalid_settings


class GangPlanFlags(Flags, frozen=True):
    input: InputFlags
    display: DisplayFlags
    policy: PolicyFlags
    previous: tuple[str, ...]


class SimulateFlags(Flags, frozen=True):
    input: InputFlags
    display: DisplayFlags
    churn: float
    seed: int
    days: int
    cached_images: int | None
    pull_time: float
    svg: str | None
    variation: float
    job_time: float
    settings: dict[str, str]


def print_plan(flags: GangPlanFlags) -> GangPlanReport:
    """Print and return the plan."""
    with open_reporter(flags.display.verbosity) as reporter:
        decoded = read_input(
            *flags.input.resolve_report(),
            reporter=reporter,
            namespace=flags.input.cluster.namespace,
            with_preferences=True,
        )
        reject_invalid_settings(read_settings(decoded, is_volcano=False).problems)
        previous = read_input(flags.previous, None, reporter=reporter, with_preferences=True)
        policies, now_s = flags.policy.to_policies(), current_time_s(decoded)
        report = plan_gangs(decoded, previous=previous, policies=policies, now_s=now_s)
    _print(report, flags.display)
    return report


def print_simulation(flags: SimulateFlags) -> GangSimulationReport:
    """Print and return the result of a simulation."""
    options = SimulationOptions(
        days=flags.days,
        churn=flags.churn,
        seed=flags.seed,
        cached_images=flags.cached_images,
        pull_s=flags.pull_time,
        variation=flags.variation,
        job_s=flags.job_time,
        settings=flags.settings,
    )
    with open_reporter(flags.display.verbosity) as reporter:
        decoded = read_input(*flags.input.resolve(), reporter=reporter, with_preferences=True)
        report = simulate(decoded, options, reporter.progress)
    if flags.svg is not None:
        write(flags.svg, plot.timeline_svg(report).encode())
    _print(report, flags.display)
    return report


def _print(report: GangPlanReport | GangSimulationReport, display: DisplayFlags) -> None:
    warn(problem for problem in report.problems if not problem.is_blocking)
    print_report(report, display, table=lambda style: table.render(report, style.width))
    print_problems(report.problems, display)
