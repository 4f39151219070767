"""The part of `plan` that `--optimize cost` adds."""

from collections.abc import Sequence

from springtide.apps.plan.report import OptimizationReport
from springtide.engine.cost.planner import count_unplaced_without_hints, plan_cheapest
from springtide.engine.scaleup.expander import Expander
from springtide.engine.scaleup.plan_types import PlanInput, ScaleUpPlan


def optimize(
    inputs: PlanInput, chain: Sequence[Expander], timeout_s: float
) -> tuple[ScaleUpPlan, OptimizationReport]:
    """Return the cheapest plan and how it compares."""
    found = plan_cheapest(inputs, chain, timeout_s)
    price = found.plan.price
    return found.plan, OptimizationReport(
        greedy_price=found.greedy.price or 0.0,
        lower_bound=round(found.bound, 6),
        gap=round(1 - found.bound / price, 4) if price else 0.0,
        is_timed_out=found.is_timed_out,
        greedy_pods=tuple(pod.key for pod in found.greedy_pods),
        pending_without_hints=count_unplaced_without_hints(inputs, found.plan),
    )
