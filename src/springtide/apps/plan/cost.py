"""The part of `plan` that `--optimize cost` adds."""

from collections.abc import Callable, Sequence
from itertools import islice
from typing import Final

from msgspec.structs import replace

from springtide.apps.plan.report import OptimizationReport
from springtide.engine.cost.planner import (
    plan_cheapest,
    single_group_plans,
    with_packings,
    without_losses,
)
from springtide.engine.scaleup.expander import Expander
from springtide.engine.scaleup.plan_types import PlanInput, ScaleUpPlan, VerifiedPlan
from springtide.engine.scaleup.planner import plan
from springtide.engine.scaleup.unsteered import unplaced_without_hints
from springtide.state.reporting.prices import PriceList

CANDIDATES_MAX: Final = 4
"""At most this many plans of a single group compete with a plan that has spare nodes."""


def among_priced_groups(
    inputs: PlanInput,
    chain: Sequence[Expander],
    prices: PriceList,
    solve: Callable[[PlanInput], ScaleUpPlan],
) -> tuple[ScaleUpPlan, tuple[str, ...]]:
    """Solve without the groups that have no price, and name those that could have helped.

    Raises `MissingPriceError` if the pods, or its minimum size, need such a group.
    """
    left_out = prices.left_out(inputs.groups)
    if not left_out:
        return solve(inputs), ()
    greedy = plan(inputs, chain)
    priced = replace(inputs, groups=prices.without_unpriced(inputs.groups))
    steps = [step for step in greedy.steps if step.group.name in left_out]
    is_forced = any(step.is_min_size for step in steps)
    if is_forced or (steps and _pending(plan(priced, chain)) - _pending(greedy)):
        raise prices.missing_error(step.group.name for step in steps)
    result = solve(priced)
    # What keeps a pod pending has nothing to do with prices.
    if _pending(result) == _pending(greedy):
        result = replace(result, unschedulable=greedy.unschedulable)
    rejections = dict(greedy.group_rejections)
    planned = sum(len(node.pods) for step in greedy.steps for node in step.nodes)
    offered = planned + len(_pending(greedy))
    viable = (
        name
        for name in left_out
        if planned and sum(count for _, count in rejections.get(name, ())) < offered
    )
    return result, tuple(prices.explain_groups("The comparison leaves out group", viable))


def _pending(result: ScaleUpPlan) -> set[str]:
    return {pod.uid for item in result.unschedulable for pod in item.pods}


def optimize(
    inputs: PlanInput,
    chain: Sequence[Expander],
    timeout_s: float,
    verify: Callable[[ScaleUpPlan], VerifiedPlan],
) -> tuple[VerifiedPlan, OptimizationReport]:
    """Return the cheapest plan that kube-scheduler follows, and how it compares."""
    cheapest = plan_cheapest(
        inputs, chain, timeout_s, with_spare_nodes=lambda packed: verify(packed).plan
    )
    best = greedy = verify(cheapest.greedy)  # The verifier has cached this.
    if cheapest.plan is not cheapest.greedy:
        # A tighter packing may need more spare nodes, in some components or in all.
        packed = verify(cheapest.plan)
        best = min(packed, greedy, key=_rank)
        gains = without_losses(cheapest.packings, packed.plan, greedy.plan)
        if 0 < len(gains) < len(cheapest.packings):
            best = min(verify(with_packings(cheapest.greedy, gains)), best, key=_rank)
    is_timed_out = cheapest.is_timed_out
    if best.plan.spare_nodes:
        deadline_s = inputs.clock.monotonic_s() + timeout_s
        for alone in islice(single_group_plans(inputs, chain, cheapest), CANDIDATES_MAX):
            if (alone.price or 0.0) >= (best.plan.price or 0.0):
                break
            if inputs.clock.monotonic_s() >= deadline_s:
                is_timed_out = True
                break
            if alone.sizes not in {cheapest.plan.sizes, cheapest.greedy.sizes}:
                best = min(best, verify(alone), key=_rank)
    price = best.plan.price or 0.0
    # The scheduler may fit more pods on the existing nodes than the bound assumes.
    bound = min(cheapest.bound, price)
    scored_uids = {pod.uid for pod in best.pods}
    unplaced = sum(pod.uid not in scored_uids for pod in unplaced_without_hints(inputs, best.plan))
    return best, OptimizationReport(
        greedy_price=greedy.plan.price or 0.0,
        lower_bound=round(bound, 6),
        gap=round(1 - bound / price, 4) if price else 0.0,
        is_timed_out=is_timed_out,
        greedy_pods=tuple(pod.key for pod in cheapest.greedy_pods),
        pending_without_hints=unplaced + (0 if best.is_reliable else len(best.at_risk)),
    )


def _rank(verified: VerifiedPlan) -> tuple[bool, bool, float]:
    return bool(verified.plan.unschedulable), not verified.is_reliable, verified.plan.price or 0.0
