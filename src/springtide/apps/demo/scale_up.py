"""Compares the planner with an autoscaler that sees only the totals of a node."""

from collections import Counter

import msgspec

from springtide.apps.plan.report import PlanReport
from springtide.apps.plan.run import PlanRequest, report_and_plan
from springtide.apps.why.report import PodDemand
from springtide.apps.why.wording.demand import Demands
from springtide.edge.machine import MachineClock, SeededRng
from springtide.engine.scaleup.plan_types import ScaleUpPlan
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.device import Device
from springtide.model.timeline import Timeline
from springtide.state.timeline.stock_autoscalers import StockAutoscalers
from springtide.wire.documents import DecodedInput


class ScaleUpOutcome(msgspec.Struct, frozen=True, kw_only=True):
    """The nodes added to each group, the number of pods left pending, and why they are."""

    added: dict[str, int]
    pending: int
    reason: str = ""


class ScaleUpComparison(msgspec.Struct, frozen=True, kw_only=True):
    """`cards` are those of one node of each group."""

    demand: tuple[PodDemand, ...]
    cards: dict[str, list[Device]]
    baseline: ScaleUpOutcome
    springtide: ScaleUpOutcome
    report: PlanReport


def compare_scale_ups(decoded: DecodedInput) -> ScaleUpComparison:
    report, solved, evaluation = report_and_plan(
        decoded, PlanRequest(), clock=MachineClock(), rng=SeededRng(0)
    )
    plan, snapshot = solved.plan, evaluation.state.snapshot
    planned = ScaleUpOutcome(
        added={name: after - before for name, before, after in plan.sizes if after > before},
        pending=sum(len(item.pods) for item in plan.unschedulable),
    )
    cards: dict[str, list[Device]] = {}
    for item in snapshot.groups:
        cards[item.group.name] = []
        if isinstance(item.template, NodeTemplate):
            for _, inventory in item.template.inventories:
                cards[item.group.name] += inventory.devices
    return ScaleUpComparison(
        demand=Demands(evaluation.state).of(snapshot.pending),
        cards=cards,
        baseline=_by_totals(plan, evaluation.steps.autoscalers.stock, planned.pending),
        springtide=planned,
        report=report,
    )


def _by_totals(plan: ScaleUpPlan, stock: StockAutoscalers, unschedulable: int) -> ScaleUpOutcome:
    """Return the part of a plan that a stock autoscaler carries out, by the rule that `why` uses.

    That favours the stock autoscaler, which here never buys a node of the wrong group.
    """
    apparent_room = stock.apparent_room(plan)
    no_events = Timeline((), now_s=0)
    added = Counter[str]()
    pending, reason = unschedulable, ""
    for step in plan.steps:
        for node in step.nodes:
            obstacles = [
                stock.obstacle(pod, step.group.name, no_events, apparent_room.get(pod.key, ""))
                for pod in node.pods
            ]
            # One pod is enough to bring the node, and the others then fit on it too.
            if obstacles and all(obstacles):
                pending += len(node.pods)
                reason = obstacles[0]
            else:
                added[step.group.name] += 1
    return ScaleUpOutcome(added=dict(added), pending=pending, reason=reason)
