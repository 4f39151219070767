"""Runs `springtide usage` and prints its report."""

from functools import partial
from typing import Final

from msgspec.structs import replace

from springtide.apps.groups import resolve_groups
from springtide.apps.usage.report import UsageReport
from springtide.apps.usage.run import run
from springtide.cli.flags import Flags, PolicyFlags
from springtide.cli.input import InputFlags, read_input
from springtide.cli.output.formats import DisplayFlags, print_report
from springtide.cli.output.progress import Stopwatch, open_reporter
from springtide.cli.output.warning import print_problems
from springtide.cli.prices import PriceFlags
from springtide.cli.usage.table import as_csv, render

SKIPPED_KINDS: Final = frozenset(
    {"CSIDriver", "CSINode", "CSIStorageCapacity", "PodDisruptionBudget", "VolumeAttachment"}
    | {"NodeClaim"}
)
"""Only placing and evicting pods depends on these, and the report does neither."""


class UsageFlags(Flags, frozen=True):
    input: InputFlags
    display: DisplayFlags
    policy: PolicyFlags
    price: PriceFlags
    by: str


def execute(flags: UsageFlags) -> UsageReport:
    """Print and return the report."""
    stopwatch, prices = Stopwatch(), flags.price.to_settings()
    with open_reporter(flags.display.verbosity) as reporter:
        decoded = read_input(*flags.input.resolve(), reporter=reporter, skipped_kinds=SKIPPED_KINDS)
        decoded = resolve_groups(replace(decoded, prices=prices), label=flags.input.group_by_label)
        stopwatch.end_reading()
        reporter.progress.begin("Counting devices")
        report = run(decoded, flags.policy.to_policies())
    print_report(
        report,
        flags.display,
        table=partial(render, report, flags.by, stopwatch.stop()),
        csv=partial(as_csv, report, flags.by, has_headers=not flags.display.no_headers),
    )
    print_problems(report.problems, flags.display)
    return report
