"""The cheapest scale-up plan.

The greedy plan decides which pods get new nodes, which settles priorities, gangs and quotas. Those
pods are packed anew, one component at a time, and the ordinary planner verifies the layouts and
places whatever they leave out. A component keeps its greedy nodes unless the result runs all of its
pods for no more money.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.engine.cost.component import (
    ComponentPacking,
    ComponentSearch,
    is_ranked,
    placed_uids,
    price_of,
    runs_as_much,
)
from springtide.engine.cost.search import countdown
from springtide.engine.cost.supply import priced_templates
from springtide.engine.placement.scoring_input import ScoringInput
from springtide.engine.scaleup.components import split_input, with_parts
from springtide.engine.scaleup.expander import Expander
from springtide.engine.scaleup.plan_types import (
    PlanInput,
    PodAssignment,
    ScaleUpPlan,
)
from springtide.engine.scaleup.planner import plan
from springtide.engine.scaleup.unschedulable import LIMIT
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection

_LEFT_OUT: Final = Rejection(rule=LIMIT, reasons=("left out of this plan",))


class CheapestPlan(msgspec.Struct, frozen=True, kw_only=True):
    """No new nodes that run the same pods cost less than `bound`.

    `greedy_pods` were placed greedily: the model cannot express them, or the engine rejected its choice.
    `plan` follows the `packings`. Each of the `sufficient_groups` fits every pod that needs a new node.
    """

    plan: ScaleUpPlan
    greedy: ScaleUpPlan
    bound: float = 0.0
    greedy_pods: Sequence[Pod] = ()
    is_timed_out: bool = False
    packings: Sequence[ComponentPacking] = ()
    sufficient_groups: frozenset[str] = frozenset()


def plan_cheapest(
    inputs: PlanInput,
    chain: Sequence[Expander],
    timeout_s: float,
    *,
    in_any_order: bool = False,
    moves_gangs: bool = True,
    greedy: ScaleUpPlan | None = None,
    with_spare_nodes: Callable[[ScaleUpPlan], ScaleUpPlan] = lambda packed: packed,
) -> CheapestPlan:
    """Compute the plan, leaving the ledger unchanged. Raises `MissingPriceError`.

    With `in_any_order`, the pods of a card fit whichever of them is scheduled first. Without
    `moves_gangs`, gangs keep their greedy nodes, because the cheapest ones are often of mixed types.
    `with_spare_nodes` returns a plan as kube-scheduler needs it. `greedy` saves planning with the chain.
    """
    priced_templates(inputs.groups)  # A missing price is an error even if no node is needed.
    greedy = greedy or plan(inputs, chain)
    if not greedy.price:
        return CheapestPlan(plan=greedy, greedy=greedy)
    verified = with_spare_nodes(greedy)
    inputs.progress.begin("Optimizing cost")
    remaining_s = countdown(inputs.clock, timeout_s)
    search = ComponentSearch(
        inputs,
        chain,
        greedy,
        remaining_s,
        verified=verified,
        in_any_order=in_any_order,
        moves_gangs=moves_gangs,
    )
    parts = split_input(inputs, ScoringInput())
    results = [result for part in parts if (result := search.run(part))]
    is_timed_out = remaining_s() <= 0
    packings = [result for result in results if result.plan]
    best = with_packings(greedy, packings)
    return CheapestPlan(
        plan=best,
        greedy=greedy,
        bound=min(search.total_bound(results), best.price or 0.0),
        greedy_pods=[
            pod for result in results for pod in result.pods if pod.uid not in result.optimized
        ],
        is_timed_out=is_timed_out,
        packings=packings,
        sufficient_groups=results[0].sufficient_groups if len(results) == 1 else frozenset(),
    )


def with_packings(greedy: ScaleUpPlan, packings: Sequence[ComponentPacking]) -> ScaleUpPlan:
    """Return the greedy plan with the plans of these components."""
    parts = [(packing.inputs, packing.plan) for packing in packings if packing.plan]
    return with_parts(greedy, parts) if parts else greedy


def without_losses(
    packings: Sequence[ComponentPacking], result: ScaleUpPlan, baseline: ScaleUpPlan
) -> list[ComponentPacking]:
    """Return the packings whose components run the baseline's pods for no more money."""
    lost = placed_uids(baseline) - placed_uids(result)
    return [
        packing
        for packing in packings
        if lost.isdisjoint(pod.uid for pod in packing.pods)
        and price_of(result, packing.groups) <= price_of(baseline, packing.groups)
    ]


def single_group_plans(
    inputs: PlanInput, chain: Sequence[Expander], cheapest: CheapestPlan
) -> Iterator[ScaleUpPlan]:
    """Yield the plans that run the greedy plan's pods on the nodes of one group, cheapest first.

    Among equal nodes the scheduler has fewer bad choices, so these often need fewer spare nodes.
    """
    if is_ranked(chain) or any(gang.topology for gang in inputs.gangs):
        return
    plans, greedy = [], cheapest.greedy
    for chosen in inputs.groups:
        if chosen.group.name not in cheapest.sufficient_groups:
            continue
        groups = [s if s is chosen else replace(s, blocked_by=_LEFT_OUT) for s in inputs.groups]
        alone = plan(replace(inputs, groups=groups), chain)
        if alone.steps and runs_as_much(alone, greedy):
            plans.append(alone)
    for alone in sorted(plans, key=lambda alone: alone.price or 0.0):
        nodes = [list(map(PodAssignment, node.pods)) for step in alone.steps for node in step.nodes]
        count = sum(after - before for _, before, after in alone.sizes)
        layout = {alone.steps[0].group.name: nodes + [[]] * (count - len(nodes))}
        verified = plan(replace(inputs, layout=layout), chain)
        if runs_as_much(verified, greedy):
            yield replace(verified, group_rejections=greedy.group_rejections)
