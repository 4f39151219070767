"""Splits the input of a plan into parts that share no pod, node, group or limit."""

from collections.abc import Iterable

from msgspec.structs import replace

from springtide.engine.placement.components import split_pods
from springtide.engine.placement.scoring_input import ScoringInput
from springtide.engine.scaleup.estimation_context import add_templates, prepare_estimates
from springtide.engine.scaleup.plan_types import PlanInput, ScaleUpPlan
from springtide.engine.scaleup.quotas import shared_quotas
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.overlay import Overlay


def split_input(
    inputs: PlanInput, scoring: ScoringInput, *, by_devices: bool = False
) -> list[PlanInput]:
    """Return one input per component, with its pods, its gangs and the groups that matter to it.

    A group that matters to no pod is in none of them. `by_devices` is that of `split_pods`.
    """
    overlay = Overlay(inputs.tables.ledger)
    templates = [s.template for s in inputs.groups if isinstance(s.template, NodeTemplate)]
    quotas = (*inputs.bounds.quotas, *shared_quotas(sized.group for sized in inputs.groups))
    with overlay.trial():
        rows = add_templates(prepare_estimates(templates, inputs.tables, overlay, ()))
        by_row = dict(zip(rows, templates, strict=True))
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
            by_devices=by_devices,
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


def part_of(whole: ScaleUpPlan, *parts: PlanInput) -> ScaleUpPlan:
    """Return what a plan says about some components."""
    uids = {pod.uid for part in parts for pod in part.pending}
    names = {sized.group.name for part in parts for sized in part.groups}
    return ScaleUpPlan(
        on_existing=tuple(pair for pair in whole.on_existing if pair[0].uid in uids),
        steps=tuple(step for step in whole.steps if step.group.name in names),
        unschedulable=tuple(
            replace(entry, pods=pods)
            for entry in whole.unschedulable
            if (pods := tuple(pod for pod in entry.pods if pod.uid in uids))
        ),
        group_rejections=(),
        sizes=tuple(entry for entry in whole.sizes if entry[0] in names),
        gangs=tuple(item for item in whole.gangs if any(p.uid in uids for p in item.gang.pods)),
        assigned={uid: devices for uid, devices in whole.assigned.items() if uid in uids},
    )


def with_parts(whole: ScaleUpPlan, parts: Iterable[tuple[PlanInput, ScaleUpPlan]]) -> ScaleUpPlan:
    """Return the plan with other nodes and placements for some of its components."""
    on_existing = {pair[0].uid: pair for pair in whole.on_existing}
    steps, sizes = list(whole.steps), {entry[0]: entry for entry in whole.sizes}
    placed: set[str] = set()
    assigned, gangs = dict(whole.assigned), {item.gang.identity: item for item in whole.gangs}
    for inputs, part in parts:
        fitting = {pair[0].uid: pair for pair in part.on_existing}
        for pod in inputs.pending:
            if pod.uid not in fitting:
                on_existing.pop(pod.uid, None)
        on_existing |= fitting
        placed.update(pod.uid for pod, _ in part.placements)
        assigned |= part.assigned
        gangs |= {item.gang.identity: item for item in part.gangs}
        sizes |= {entry[0]: entry for entry in part.sizes}
        # The component's steps take the places of its earlier ones, and further ones come last.
        names, own = {sized.group.name for sized in inputs.groups}, iter(part.steps)
        merged = [next(own, None) if step.group.name in names else step for step in steps]
        steps = [*filter(None, merged), *own]
    return replace(
        whole,
        on_existing=tuple(on_existing.values()),
        steps=tuple(steps),
        sizes=tuple(sizes.values()),
        assigned=assigned,
        gangs=tuple(gangs.values()),
        unschedulable=tuple(
            replace(entry, pods=pods)
            for entry in whole.unschedulable
            if (pods := tuple(pod for pod in entry.pods if pod.uid not in placed))
        ),
    )
