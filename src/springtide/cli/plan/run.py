"""Runs `springtide plan` and prints its report."""

from functools import partial

from msgspec.structs import replace

from springtide.apps.groups import resolve_groups
from springtide.apps.plan.report import PlanReport
from springtide.apps.plan.run import PlanRequest, run
from springtide.cli.flags import Flags, PolicyFlags
from springtide.cli.input import InputFlags, current_time_s, read_input
from springtide.cli.limits import CapacityRange
from springtide.cli.namespace_check import has_new_pods, require_namespace
from springtide.cli.output.formats import DisplayFlags, print_report
from springtide.cli.output.progress import Stopwatch, open_reporter
from springtide.cli.output.stderr import write_error
from springtide.cli.output.warning import print_problems
from springtide.cli.plan.table import as_names, render
from springtide.cli.prices import PriceFlags, warn_of_unused_prices
from springtide.edge.machine import SeededRng
from springtide.engine.scaleup.inputs import ScaleUpLimits, ScaleUpOptions
from springtide.engine.scaleup.quotas import CapacityQuota
from springtide.engine.scaleup.similarity import GroupSimilarity
from springtide.state.extenders.call_budget import ExtenderCallOptions
from springtide.state.reporting.sections import ExtenderReport


class PlanFlags(Flags, frozen=True):
    input: InputFlags
    display: DisplayFlags
    policy: PolicyFlags
    price: PriceFlags
    expander: tuple[str, ...]
    seed: int
    optimize_s: float | None
    max_nodes_total: int
    max_nodes_per_step: int
    capacity_ranges: tuple[CapacityRange, ...]
    max_resource_total: tuple[tuple[str, int], ...]
    enforce_node_group_min_size: bool
    balance_similar_node_groups: bool
    balancing_ignore_label: tuple[str, ...]
    call_extenders: bool
    extender_budget: float
    extender_max_calls: int
    extender_strict_tls: bool


def execute(flags: PlanFlags) -> PlanReport:
    """Print and return the report."""
    stopwatch, prices = Stopwatch(), flags.price.to_settings()
    with open_reporter(flags.display.verbosity) as reporter:
        paths, cluster = flags.input.resolve_report()
        decoded = read_input(
            paths,
            cluster,
            reporter=reporter,
            namespace=flags.input.cluster.namespace,
            keeps_raws=flags.call_extenders,
            with_held_pods=False,
            events_in=[cluster.namespace] if cluster and cluster.namespace else (),
        )
        if not has_new_pods(decoded):
            require_namespace(decoded, flags.input.cluster.namespace)
        decoded = resolve_groups(replace(decoded, prices=prices), label=flags.input.group_by_label)
        stopwatch.end_reading()
        rng = SeededRng(flags.seed)
        report = run(
            decoded,
            _request(flags, current_time_s(decoded)),
            clock=stopwatch.clock,
            rng=rng,
            onlooker=reporter,
        )
    table = partial(render, report, stopwatch.stop())
    print_report(report, flags.display, table=table, names=partial(as_names, report))
    warn_of_unused_prices(decoded, flags.display)
    print_problems(report.problems, flags.display)
    for extender in report.extenders:
        if extender.is_missing:
            write_error(f"Error: {_extender_error(extender)}")
    return report


def _request(flags: PlanFlags, now_s: float) -> PlanRequest:
    similarity = GroupSimilarity(ignored_labels=frozenset(flags.balancing_ignore_label))
    calls = ExtenderCallOptions(
        budget_s=flags.extender_budget,
        calls_max=flags.extender_max_calls,
        is_strict_tls=flags.extender_strict_tls,
    )
    return PlanRequest(
        namespace=flags.input.cluster.namespace,
        expanders=flags.expander,
        optimize_s=flags.optimize_s,
        policies=flags.policy.to_policies(),
        bounds=ScaleUpLimits(
            nodes_total_max=flags.max_nodes_total,
            nodes_per_step_max=flags.max_nodes_per_step,
            quotas=_quotas(flags),
        ),
        manner=ScaleUpOptions(
            raises_to_minimum=flags.enforce_node_group_min_size,
            similarity=similarity if flags.balance_similar_node_groups else None,
        ),
        calls=calls if flags.call_extenders else None,
        now_s=now_s,
    )


def _extender_error(extender: ExtenderReport) -> str:
    return (
        f"The scheduler extender {extender.extender} failed ({extender.error}), so the pods that "
        "it manages count as unschedulable. Start it or correct its address, or omit "
        "--call-extenders to assume that it accepts every node."
    )


def _quotas(flags: PlanFlags) -> tuple[CapacityQuota, ...]:
    limits = [(name, maximum) for name, _, maximum in flags.capacity_ranges]
    maximums: dict[str, int] = {}
    for name, limit in (*limits, *flags.max_resource_total):
        # The lowest limit for a resource wins.
        maximums[name] = min(limit, maximums.get(name, limit))
    return (CapacityQuota(limits=tuple(maximums.items())),) if maximums else ()
