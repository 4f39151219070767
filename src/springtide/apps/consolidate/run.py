"""Computes the consolidation report for decoded input."""

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from springtide.apps.consolidate.further import cheaper_nodes, rule_costs
from springtide.apps.consolidate.pools import pool_keys, pool_outcomes
from springtide.apps.consolidate.removals import Removals, evaluate_for_removals, open_removals
from springtide.apps.consolidate.report import (
    CheaperNode,
    ConsolidationReport,
    NodeOutcome,
    PodMove,
    ReplacementNode,
    RuleCost,
    known_saving,
)
from springtide.base.clock import Clock
from springtide.base.formatting import pluralize
from springtide.engine.scaledown.consolidation import Consolidation
from springtide.engine.scaledown.further_savings import FurtherSavings, further_savings
from springtide.engine.scaledown.inputs import ScaleDownInput, ScaleDownOptions
from springtide.engine.scaledown.removal import RemovalSimulator
from springtide.engine.scaledown.results import BlockingReason, UnremovableReason
from springtide.model.node_protection import DO_NOT_DISRUPT
from springtide.model.prices import HOURS_PER_MONTH
from springtide.state.left_marks import REMEDY, marks_on_nodes, without_server
from springtide.state.node_managers import Overrides
from springtide.state.registry import PlacementPolicies
from springtide.state.relevance import Subject
from springtide.state.removal_blockers import RemovalBlockers
from springtide.state.reporting.prices import Price, explain_unknown, price_sources
from springtide.state.reporting.reporter import NULL_REPORTER, Reporter
from springtide.state.reporting.sections import not_evaluated
from springtide.state.reporting.text import abridge, format_hourly, format_monthly
from springtide.wire.documents import DecodedInput

_DEFAULTS: Final = ScaleDownOptions()
_ANNOTATED: Final = frozenset(
    {UnremovableReason.DISABLED, UnremovableReason.ON_COMPLETION, BlockingReason.NOT_SAFE_TO_EVICT}
)
_CUT_SHORT: Final = (
    "Only the most expensive nodes were tried for a cheaper type; run again after replacing them."
)


def run(
    decoded: DecodedInput,
    overrides: Overrides,
    policies: PlacementPolicies,
    *,
    now_s: float,
    clock: Clock,
    optimize_s: float | None = None,
    reporter: Reporter = NULL_REPORTER,
) -> ConsolidationReport:
    """Return the report. With `optimize_s`, search at most this long for cheaper replacement nodes."""
    evaluation = evaluate_for_removals(decoded, policies, reporter=reporter)
    with open_removals(evaluation, overrides, now_s=now_s, clock=clock) as removals:
        return _report(removals, clock, optimize_s, reporter)


def _report(
    removals: Removals, clock: Clock, optimize_s: float | None, reporter: Reporter
) -> ConsolidationReport:
    evaluation, cluster, prices = removals.evaluation, removals.cluster, removals.prices
    decoded, state = evaluation.decoded, evaluation.state
    blockers, pending, hold_of = removals.blockers, removals.pending, removals.hold_of
    left_out = () if optimize_s is None else prices.left_out(state.snapshot.groups)
    search_notes: list[str] = []

    def optimize(before: Consolidation, simulator: RemovalSimulator) -> Consolidation:
        from springtide.engine.cost import replacement, search  # noqa: PLC0415 - HiGHS is slow to load

        search_notes.clear()
        remaining_s = search.countdown(clock, optimize_s or 0.0)
        groups = state.snapshot.groups
        if left_out and all(sized.group.price is None for sized in groups):
            raise prices.missing_error(left_out)
        groups = prices.without_unpriced(groups)
        replaced = replacement.replace_nodes(before, simulator, groups, remaining_s, hold_of)
        if remaining_s() <= 0:
            search_notes.append(
                "The search for cheaper nodes reached its time limit; a longer --optimize-timeout may find more."
            )
        return replaced

    result, moved = removals.search(reporter.progress, None if optimize_s is None else optimize)
    further = FurtherSavings()
    if not result.added:
        reporter.progress.begin("Pricing the rules that keep nodes")
        further = further_savings(result, state.snapshot.groups, removals.now_s, hold_of)
    replaceable = cheaper_nodes(further.cheaper, cluster)
    result = removals.with_holders(result)
    added = tuple(
        ReplacementNode(name=name, group=group, price=cluster.groups[group].group.price or 0.0)
        for name, group in result.added.items()
    )
    node_prices = {name: removals.price_of(name) for name in result.utilization}
    keys = pool_keys(removals, result)
    outcomes = {
        name: _outcome(name, result, cluster, price, keys[name].name)
        for name, price in node_prices.items()
    }
    costs = rule_costs(further, cluster, node_prices)
    removable = tuple(outcomes[name] for name in result.removed)
    billed = [node for node in removable if not node.is_prepaid]
    is_priced = all(node.price is not None for node in billed)
    saving = known_saving(removable, added) if is_priced else None
    removed = [(node.group, node_prices[node.name]) for node in billed]
    priced = (
        *result.removed,
        *further.cheaper,
        *(name for cost in costs for name in cost.nodes),
    )
    removes_listed = any(price.is_listed for _, price in removed)
    replaces_listed = any(node_prices[node.name].is_listed for node in replaceable)
    left = without_server(marks_on_nodes(decoded), decoded, removals.now_s).items()
    notes = (
        *(f"{mark.describe(names)} {REMEDY}." for mark, names in left if mark.effect),
        *_notes(decoded, result, blockers, has_reused=bool(pending.emptied)),
        *_karpenter_notes(result, blockers),
        *search_notes,
        *([_CUT_SHORT] if further.is_cut_short else []),
        *prices.notes(),
        *explain_unknown("To see the whole sum, give a price for group", removed),
        *prices.explain_groups("The comparison leaves out group", left_out),
    )
    outcome = evaluation.conclude(
        subject=Subject(),
        problems=blockers.problems(result.unremovable),
        notes=notes,
        scaled_up=set(result.added.values()),
    )
    return ConsolidationReport(
        summary=_summary(result, _example(result, cluster, costs))
        + _money(removable, added, prices.currency, at_list_prices=removes_listed)
        + _prepaid(removable, prices.currency)
        + _then(replaceable, prices.currency, at_list_prices=replaces_listed)
        + pending.summary,
        reused=pending.nodes,
        saving=saving,
        added=added,
        removable=removable,
        kept=tuple(outcomes[name] for name in sorted(result.unremovable)),
        pools=pool_outcomes(removals, result, keys),
        replaceable=replaceable,
        rule_costs=costs,
        not_evaluated=not_evaluated(moved),
        problems=outcome.problems,
        input=outcome.input,
        monthly_saving=None if saving is None else round(saving * HOURS_PER_MONTH, 2),
        currency=prices.currency,
        at_list_prices=removes_listed or replaces_listed,
        price_sources=price_sources(
            (
                *(node_prices[name] for name in priced),
                *(prices.group_price(node.group) for node in added),
            )
        ),
    )


def _outcome(
    name: str, result: Consolidation, cluster: ScaleDownInput, price: Price, pool: str
) -> NodeOutcome:
    group, used = cluster.group_of.get(name, ""), result.utilization[name]
    outcome = NodeOutcome(
        name=name,
        group=group,
        price=price.hourly,
        utilization=round(used.fraction, 4) if used else None,
        resource=used.resource if used else "",
        rules=cluster.node_options.get(name, _DEFAULTS).manager.value,
        pool=pool,
        is_prepaid=name in cluster.prepaid,
    )
    if unremovable := result.unremovable.get(name):
        reason, pod = (
            str(unremovable.rule),
            unremovable.pod.key if unremovable.pod else "",
        )
        return replace(outcome, reason=reason, blocking_pod=pod, message=unremovable.message)
    moves = (
        PodMove(pod=pod.key, node=result.destinations[pod.uid])
        for pod in result.orders.get(name) or cluster.pods_on(name)
        if pod.uid in result.destinations
    )
    return replace(outcome, moves=tuple(moves), needs_order=name in result.orders)


def _example(result: Consolidation, cluster: ScaleDownInput, costs: Sequence[RuleCost]) -> str:
    """Return the kept node whose cause says the most, or ''. A rule that can be lifted is first."""
    if costs:
        return costs[0].nodes[0]
    reasons = {name: entry.reason for name, entry in result.unremovable.items()}
    if UnremovableReason.REUSED in reasons.values():
        return ""  # The summary goes on to name the pending pods.

    def rank(name: str) -> tuple[bool, float, str]:
        return reasons[name] is not UnremovableReason.NO_PLACE, -cluster.price_of(name), name

    return min(reasons.keys() & cluster.group_of.keys(), key=rank, default="")


def _summary(result: Consolidation, example: str) -> str:
    if not result.removed:
        reasons = {unremovable.reason for unremovable in result.unremovable.values()}
        if UnremovableReason.NOT_EVALUATED in reasons:
            return "No node is known to be removable."
        if not example:
            return "No node can be removed."
        cause = result.unremovable[example].message
        return f"No node can be removed: {example} stays because {cause}."
    text = f"{len(result.removed)} of {pluralize(len(result.utilization), 'node')} can be removed"
    if result.destinations:
        text += f" by moving {pluralize(len(result.destinations), 'pod')}"
    if result.added:
        text += f", after adding {pluralize(len(result.added), 'node')}"
    if result.orders:
        text += (
            f". Drain {', then '.join(result.orders)} last, one pod at a time in the order shown"
        )
    return f"{text}."


def _money(
    removable: Sequence[NodeOutcome],
    added: Sequence[ReplacementNode],
    currency: str,
    *,
    at_list_prices: bool,
) -> str:
    """Say what the removals save, or only what the nodes cost if the prices are not the user's."""
    billed = [node for node in removable if not node.is_prepaid]
    least = known_saving(removable, added)
    is_partial = any(node.price is None for node in billed)
    if not billed or (is_partial and least <= 0):
        return ""
    amount = ("at least " if is_partial else "") + format_hourly(least, currency)
    if not at_list_prices:
        return f" This saves {amount}."
    if added:
        return f" This lowers the list price by {amount}."
    if len(billed) < len(removable):
        subject = f"{len(billed)} of the nodes"
    else:
        subject = "The node" if len(billed) == 1 else "The nodes"
    return f" {subject} {'costs' if len(billed) == 1 else 'cost'} {amount} at list prices."


def _prepaid(removable: Sequence[NodeOutcome], currency: str) -> str:
    prices = [node.price for node in removable if node.is_prepaid]
    if not prices:
        return ""
    billed = "is billed anyway"
    if None not in prices:
        billed += f" ({format_monthly(sum(filter(None, prices)) * HOURS_PER_MONTH, currency)})"
    if len(prices) == len(removable):
        return f" This saves nothing: the capacity is reserved in the cloud, and {billed}."
    return f" The reservation of {pluralize(len(prices), 'node')} among them {billed}."


def _then(replaceable: Sequence[CheaperNode], currency: str, *, at_list_prices: bool) -> str:
    if not replaceable:
        return ""
    saving = format_hourly(sum(node.saving for node in replaceable), currency)
    verb = "lowers the list price by" if at_list_prices else "saves"
    return f" Replacing {pluralize(len(replaceable), 'node')} with a cheaper type {verb} {saving}."


def _notes(
    decoded: DecodedInput, result: Consolidation, blockers: RemovalBlockers, *, has_reused: bool
) -> Iterator[str]:
    if blockers.placed:
        yield f"Utilization includes {pluralize(blockers.placed, 'pending pod')}, placed first."
    if queued := len(blockers.queued):
        yield f"No room is kept for {pluralize(queued, 'pod')} in a queue."
    if not decoded.groups:
        yield (
            "No node group was given or discovered: name its node label with --group-by-label, "
            "or pass a NodeGroups file with --groups."
        )
    if result.orders:
        yield (
            "Where the order matters, evict each pod only when the previous replacement has a node. "
            "`kubectl drain` evicts all pods at once, so `-o name` omits these nodes."
        )
    if (result.destinations or has_reused) and not (
        decoded.budgets or "PodDisruptionBudget" in decoded.listed_kinds
    ):
        yield (
            "The input has no PodDisruptionBudget, so none was applied. If the cluster has any, "
            "add the output of `kubectl get pdb -A -o json`."
        )
    if obstacle := result.replacement_obstacle:
        yield f"Cheaper nodes could run the pods, but are not proposed: {obstacle.message}."


def _karpenter_notes(result: Consolidation, blockers: RemovalBlockers) -> Iterator[str]:
    """Name the nodes that stay for an annotation which Karpenter itself does not read."""
    exposed = [
        name
        for name, unremovable in result.unremovable.items()
        if unremovable.rule in _ANNOTATED and blockers.may_karpenter_remove(name)
    ]
    if exposed:
        yield (
            f"Karpenter ignores Cluster Autoscaler's annotations, and may remove {abridge(exposed)}. "
            f"It needs {DO_NOT_DISRUPT}=true."
        )
