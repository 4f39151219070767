"""Chooses the nodes of a scale-up: by the expanders, by `--optimize`, or by a companion's default.

That default is the cheapest plan within the groups of the highest priority.
"""

from collections import Counter, defaultdict
from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from springtide.apps.autoscaler.companion.group_prices import with_prices
from springtide.apps.autoscaler.context import AutoscalerContext
from springtide.engine.placement.classes import PodClass, PodClassifier
from springtide.engine.scaleup.expander import Expander
from springtide.engine.scaleup.plan_types import NodeLayout, PlanInput, PodAssignment, ScaleUpPlan
from springtide.engine.scaleup.planner import plan
from springtide.model.capacity_request import virtual_owner
from springtide.model.pod import Pod
from springtide.policies.expanders.price import PriceModel
from springtide.policies.expanders.registry import build_expanders

SEARCH_S_MAX: Final = 3.0
"""How long the search for the cheapest plan may delay a companion's request."""
_BY_PRICE: Final = ("priority", "price", "least-waste")


class Solver:
    def __init__(self, context: AutoscalerContext, *, is_companion: bool) -> None:
        self._context = context
        self._expanders = context.settings.expanders_for(is_companion=is_companion)
        self._is_by_price = is_companion and not context.settings.expanders
        self._packed: Sequence[tuple[str, Sequence[tuple[PodClass, tuple[int, ...]]]]] = ()
        """The nodes of the last search: each one's group, and its pods with their cards."""

    def solve(self, inputs: PlanInput) -> ScaleUpPlan:
        if (timeout_s := self._context.settings.optimize_s) is not None:
            return self._optimized(inputs, timeout_s)
        priced = with_prices(inputs.groups) if self._is_by_price else ()
        if priced:
            inputs = replace(inputs, groups=priced)
        greedy = result = plan(inputs, self._chain(self._expanders, inputs))
        if not (priced and result.price):
            return result
        # The expanders pack less tightly than the last search, and another may run out of time.
        if layout := self._upcoming_layout(inputs):
            chain = self._chain(self._expanders, inputs)
            result = _cheaper(result, plan(replace(inputs, layout=layout), chain))
        if result.price:
            result = _cheaper(result, self._cheapest(inputs, greedy))
        if result.assigned:
            self._remember(result, inputs.classifier)
        # Assignments would become hints, which only our own extender follows.
        return replace(result, assigned={})

    def _remember(self, result: ScaleUpPlan, classifier: PodClassifier) -> None:
        self._packed = [
            (step.group.name, [(classifier.classify(p), result.assigned[p.uid]) for p in pods])
            for step in result.steps
            for node in step.nodes
            if (pods := [pod for pod in node.pods if pod.uid in result.assigned])
        ]

    def _upcoming_layout(self, inputs: PlanInput) -> NodeLayout:
        """Fill the upcoming nodes as they were packed, where equal pods are still pending."""
        left = Counter({sized.group.name: sized.upcoming for sized in inputs.groups})
        queues: dict[PodClass, list[Pod]] = defaultdict(list)
        together = {pod.uid for gang in inputs.gangs if gang.minimum > 1 for pod in gang.pods}
        for pod in inputs.pending:
            if not (pod.uid in together or virtual_owner(pod)):
                queues[inputs.classifier.classify(pod)].append(pod)
        layout = defaultdict(list)
        for group, places in self._packed:
            counts = Counter(pod_class for pod_class, _ in places)
            if left[group] and all(len(queues[key]) >= count for key, count in counts.items()):
                left[group] -= 1
                layout[group].append(
                    [PodAssignment(queues[key].pop(), cards) for key, cards in places]
                )
        return layout

    def _cheapest(self, inputs: PlanInput, least_waste: ScaleUpPlan) -> ScaleUpPlan:
        from springtide.engine.cost.planner import plan_cheapest  # noqa: PLC0415 - HiGHS is slow to load

        # The search leaves pods with constraints to the expanders, of which either can be cheaper.
        by_price = plan(inputs, self._chain(_BY_PRICE, inputs))
        greedy = _cheaper(least_waste, by_price)
        names = _BY_PRICE if greedy is by_price else self._expanders
        cheapest = plan_cheapest(
            inputs,
            self._chain(names, inputs),
            SEARCH_S_MAX,
            in_any_order=True,
            moves_gangs=False,
            greedy=greedy,
        )
        return _cheaper(greedy, cheapest.plan)

    def _optimized(self, inputs: PlanInput, timeout_s: float) -> ScaleUpPlan:
        from springtide.engine.cost import planner, supply  # noqa: PLC0415 - HiGHS is slow to load

        context, chain = self._context, self._chain(self._expanders, inputs)
        try:
            result = planner.plan_cheapest(inputs, chain, timeout_s, in_any_order=True)
        except supply.MissingPriceError as error:
            # A newly discovered group must not leave pods pending.
            context.metrics.errors.labels("configurationError").inc()
            context.log("configuration", is_fault=True, message=f"{error} Planning greedily.")
            return plan(inputs, chain)
        if result.plan.price:
            context.log(
                "plan_optimized",
                price=result.plan.price,
                greedy_price=result.greedy.price,
                lower_bound=round(result.bound, 6),
                is_timed_out=result.is_timed_out,
            )
        return result.plan

    def _chain(self, names: Sequence[str], inputs: PlanInput) -> Sequence[Expander]:
        prices = PriceModel(cluster_size=inputs.tables.ledger.count)
        return build_expanders(names, prices=prices, rng=self._context.rng)


def _cheaper(current: ScaleUpPlan, candidate: ScaleUpPlan) -> ScaleUpPlan:
    """Return the candidate if it costs less and runs the same pods."""
    placed = {pod.uid for pod, _ in candidate.placements}
    is_complete = all(pod.uid in placed for pod, _ in current.placements)
    return (
        candidate if is_complete and (candidate.price or 0.0) < (current.price or 0.0) else current
    )
