"""Splits the input of a plan into parts that share no pod, node, group or limit."""

from msgspec.structs import replace

from springtide.engine.placement.components import split_pods
from springtide.engine.placement.scoring_input import ScoringInput
from springtide.engine.scaleup.estimation_context import prepare_estimates
from springtide.engine.scaleup.plan_types import PlanInput
from springtide.engine.scaleup.quotas import shared_quotas
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.overlay import Overlay


def split_input(inputs: PlanInput, scoring: ScoringInput) -> list[PlanInput]:
    """Return one input per component, with its pods, its gangs and the groups that matter to it.

    A group that matters to no pod is in none of them.
    """
    overlay = Overlay(inputs.tables.ledger)
    templates = [s.template for s in inputs.groups if isinstance(s.template, NodeTemplate)]
    quotas = (*inputs.bounds.quotas, *shared_quotas(sized.group for sized in inputs.groups))
    with overlay.trial():
        by_row = {
            context.add(context.template.node.name): context.template
            for context in prepare_estimates(templates, inputs.tables, overlay, ())
        }
        limits = [[row for row in by_row if quota.covers(by_row[row].node)] for quota in quotas]
        if inputs.bounds.nodes_total_max:
            limits.append(list(by_row))
        components = split_pods(
            inputs.pending,
            inputs.tables,
            inputs.classifier,
            scoring=scoring,
            gangs=(gang.pods for gang in inputs.gangs),
            new_nodes={row: template.pods for row, template in by_row.items()},
            limits=limits,
        )
    parts = []
    for component in components:
        uids = {pod.uid for pod in component.pods}
        names = {by_row[row].group.name for row in component.rows.tolist() if row in by_row}
        parts.append(
            replace(
                inputs,
                pending=component.pods,
                gangs=[gang for gang in inputs.gangs if any(p.uid in uids for p in gang.pods)],
                groups=[sized for sized in inputs.groups if sized.group.name in names],
            )
        )
    return parts
