"""Prices the cheaper nodes and the rules that keep nodes."""

from collections.abc import Mapping

from springtide.apps.consolidate.report import CheaperNode, RuleCost
from springtide.engine.scaledown.further_savings import FurtherSavings
from springtide.engine.scaledown.inputs import ScaleDownInput
from springtide.engine.scaledown.results import REMEDIES
from springtide.model.prices import HOURS_PER_MONTH
from springtide.state.reporting.prices import Price


def cheaper_nodes(cheaper: Mapping[str, str], cluster: ScaleDownInput) -> tuple[CheaperNode, ...]:
    """Return the replacements, the largest saving first."""
    nodes = (
        CheaperNode(
            name=name,
            group=cluster.group_of[name],
            new_group=group,
            saving=round(cluster.price_of(name) - (cluster.groups[group].group.price or 0.0), 6),
        )
        for name, group in cheaper.items()
    )
    return tuple(sorted(nodes, key=lambda node: -node.saving))


def rule_costs(
    further: FurtherSavings, cluster: ScaleDownInput, prices: Mapping[str, Price]
) -> tuple[RuleCost, ...]:
    """Return the rules, the most expensive first. `prices` is by node."""
    costs = []
    for rule, savings in further.by_rule.items():
        hourly = [prices[name].hourly for name in savings.removed if name not in cluster.prepaid]
        hourly += (node.saving for node in cheaper_nodes(savings.cheaper, cluster))
        costs.append(
            RuleCost(
                reason=str(rule),
                nodes=(*savings.removed, *savings.cheaper),
                monthly_cost=round(sum(filter(None, hourly)) * HOURS_PER_MONTH, 2),
                unpriced_nodes=hourly.count(None),
                remedy=REMEDIES[rule],
            )
        )
    return tuple(sorted(costs, key=lambda cost: (-cost.monthly_cost, -len(cost.nodes))))
