"""Runs `springtide usage` and prints its report."""

from functools import partial
from typing import Final

from msgspec.structs import replace

from springtide.apps.groups import resolve_groups
from springtide.apps.usage.accounts import PodFilter
from springtide.apps.usage.report import UsageReport
from springtide.apps.usage.run import UsageRequest, run
from springtide.base.selectors import MalformedSelectorError, parse_selector
from springtide.cli.exit_codes import USAGE, CommandError
from springtide.cli.flags import Flags, PolicyFlags
from springtide.cli.input import InputFlags, current_time_s, read_input
from springtide.cli.namespace_check import require_namespace
from springtide.cli.output.formats import DisplayFlags, print_report
from springtide.cli.output.progress import Stopwatch, open_reporter
from springtide.cli.output.warning import print_problems
from springtide.cli.prices import PriceFlags, warn_of_unused_prices
from springtide.cli.prometheus import PrometheusFlags, measure
from springtide.cli.usage.csv_rows import as_csv
from springtide.cli.usage.table import render

SKIPPED_KINDS: Final = frozenset(
    {"CSIDriver", "CSINode", "CSIStorageCapacity", "PodDisruptionBudget", "VolumeAttachment"}
)
"""These decide which nodes can go, which the report does not say for selected pods."""


class UsageFlags(Flags, frozen=True):
    input: InputFlags
    display: DisplayFlags
    policy: PolicyFlags
    price: PriceFlags
    prometheus: PrometheusFlags
    by: str
    label: str = ""
    selector: str = ""


def execute(flags: UsageFlags) -> UsageReport:
    """Print and return the report."""
    stopwatch, prices = Stopwatch(), flags.price.to_settings()
    selection, prometheus = _selection(flags), flags.prometheus.to_reader(flags.input.cluster)
    with open_reporter(flags.display.verbosity) as reporter:
        decoded = read_input(
            *flags.input.resolve_report(),
            reporter=reporter,
            skipped_kinds=SKIPPED_KINDS if selection else frozenset(),
            # They show whether a node is coming for an incomplete group.
            events_in=[selection.namespace] if selection and selection.namespace else (),
        )
        require_namespace(decoded, flags.input.cluster.namespace, may_be_empty=True)
        decoded = resolve_groups(replace(decoded, prices=prices), label=flags.input.group_by_label)
        measurement = measure(prometheus, reporter, decoded.pods, flags.label)
        stopwatch.end_reading()
        reporter.progress.begin("Counting devices")
        request = UsageRequest(
            policies=flags.policy.to_policies(),
            now_s=current_time_s(decoded),
            selection=selection,
            label=flags.label,
        )
        report = run(decoded, request, measurement, clock=stopwatch.clock)
    print_report(
        report,
        flags.display,
        table=partial(
            render, report, flags.by, stopwatch.stop(), is_filtered=selection is not None
        ),
        csv=partial(as_csv, report, flags.by, has_headers=not flags.display.no_headers),
    )
    warn_of_unused_prices(decoded, flags.display)
    print_problems(report.problems, flags.display)
    return report


def _selection(flags: UsageFlags) -> PodFilter | None:
    namespace = flags.input.cluster.namespace
    if not namespace and not flags.selector:
        return None
    try:
        return PodFilter(namespace, parse_selector(flags.selector))
    except MalformedSelectorError as error:
        raise CommandError(f"-l {flags.selector}: {error}", USAGE) from error
