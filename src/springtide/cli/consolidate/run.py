"""Runs `springtide consolidate` and prints its report."""

from collections.abc import Container
from functools import partial

from msgspec.structs import replace

from springtide.apps.consolidate.report import ConsolidationReport
from springtide.apps.consolidate.run import run
from springtide.apps.groups import resolve_groups
from springtide.base.escaping import escape_controls
from springtide.cli.autoscaler.flags import ScaleDownFlags
from springtide.cli.consolidate.table import render
from springtide.cli.flags import Flags, PolicyFlags
from springtide.cli.input import InputFlags, current_time_s, read_input
from springtide.cli.output.formats import DisplayFlags, print_report
from springtide.cli.output.progress import Stopwatch, open_reporter
from springtide.cli.output.warning import print_problems
from springtide.cli.prices import PriceFlags, warn_of_unused_prices


class ConsolidateFlags(Flags, frozen=True):
    input: InputFlags
    display: DisplayFlags
    policy: PolicyFlags
    price: PriceFlags
    scale_down: ScaleDownFlags
    optimize_s: float | None
    allow_incomplete: bool


def execute(flags: ConsolidateFlags, given: Container[str]) -> ConsolidationReport:
    """Print and return the report. `given` are the parameters that the user has set."""
    stopwatch, prices = Stopwatch(), flags.price.to_settings()
    with open_reporter(flags.display.verbosity) as reporter:
        decoded = read_input(*flags.input.resolve_report(), reporter=reporter)
        decoded = resolve_groups(replace(decoded, prices=prices), label=flags.input.group_by_label)
        stopwatch.end_reading()
        report = run(
            decoded,
            flags.scale_down.overrides(given),
            flags.policy.to_policies(),
            now_s=current_time_s(decoded),
            clock=stopwatch.clock,
            optimize_s=flags.optimize_s,
            reporter=reporter,
        )
    table = partial(render, report, stopwatch.stop())
    print_report(report, flags.display, table=table, names=partial(_names, report, flags))
    warn_of_unused_prices(decoded, flags.display)
    print_problems(report.problems, flags.display)
    return report


def _names(report: ConsolidationReport, flags: ConsolidateFlags) -> str:
    # These names may be piped to `kubectl drain`, which does not see the exit code.
    is_incomplete = any(problem.is_blocking for problem in report.problems)
    nodes = () if is_incomplete and not flags.allow_incomplete else report.removable
    return "\n".join(f"node/{escape_controls(node.name)}" for node in nodes if not node.needs_order)
