"""Tells what the placement policies make of a plan's nodes if nothing steers its pods."""

from springtide.engine.placement.schedulable import fill_nodes
from springtide.engine.scaleup.estimation_context import prepare_estimates
from springtide.engine.scaleup.plan_types import PlanInput, ScaleUpPlan
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod


def unplaced_without_hints(inputs: PlanInput, result: ScaleUpPlan) -> tuple[Pod, ...]:
    """Return the pods that the placement policies leave pending if all new nodes start together."""
    overlay = Overlay(inputs.tables.ledger)
    templates = [s.template for s in inputs.groups if isinstance(s.template, NodeTemplate)]
    upcoming = {sized.group.name: sized.upcoming for sized in inputs.groups}
    added = {name: after - before + upcoming[name] for name, before, after in result.sizes}
    planned = {pod.uid for pod, _ in result.placements}
    with overlay.trial():
        for context in prepare_estimates(templates, inputs.tables, overlay, ()):
            for index in range(added[context.template.group.name]):
                context.add(context.name(index))
        pods = [pod for pod in inputs.pending if pod.uid in planned]
        return fill_nodes(pods, inputs.tables, overlay, inputs.classifier).unplaced
