"""Chooses the nodes of a scale-up: by the expanders, by `--optimize`, or by a companion's default.

That default is the cheapest plan within the groups of the highest priority.
"""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from springtide.apps.autoscaler.context import AutoscalerContext
from springtide.apps.autoscaler.group_prices import with_prices
from springtide.base.annotations import AVOIDED_CARDS
from springtide.engine.scaleup.expander import Expander
from springtide.engine.scaleup.plan_types import PlanInput, ScaleUpPlan
from springtide.engine.scaleup.planner import plan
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

    def solve(self, inputs: PlanInput) -> ScaleUpPlan:
        if (timeout_s := self._context.settings.optimize_s) is not None:
            return self._optimized(inputs, timeout_s)
        priced = with_prices(inputs.groups) if self._is_by_price else ()
        if priced:
            inputs = replace(inputs, groups=priced)
        result = plan(inputs, self._chain(self._expanders, inputs))
        if not _added(result):
            return result
        # The pods are told which cards to avoid, so that is the plan whose nodes are on their way.
        steered = self._as_steered(inputs)
        if steered and not _added(steered) and _uids(steered) >= _uids(result):
            return steered
        return self._cheapest(inputs, result) if priced else result

    def _as_steered(self, inputs: PlanInput) -> ScaleUpPlan | None:
        stored = self._context.informers.cache.unbound
        pods = [
            stored[pod.key]
            if pod.key in stored and AVOIDED_CARDS in stored[pod.key].annotations
            else pod
            for pod in inputs.pending
        ]
        if not any(AVOIDED_CARDS in pod.annotations for pod in pods):
            return None
        return plan(replace(inputs, pending=pods), self._chain(self._expanders, inputs))

    def _cheapest(self, inputs: PlanInput, least_waste: ScaleUpPlan) -> ScaleUpPlan:
        from springtide.engine.cost.planner import plan_cheapest  # noqa: PLC0415 - HiGHS is slow to load

        # The search leaves pods with constraints to the expanders, of which either can be cheaper.
        by_price = plan(inputs, self._chain(_BY_PRICE, inputs))
        is_cheaper = (by_price.price or 0.0) < (least_waste.price or 0.0)
        names = (
            _BY_PRICE if is_cheaper and _uids(by_price) >= _uids(least_waste) else self._expanders
        )
        cheapest = plan_cheapest(
            inputs, self._chain(names, inputs), SEARCH_S_MAX, in_any_order=True, moves_gangs=False
        )
        if cheapest.plan.price == cheapest.greedy.price:
            return cheapest.greedy
        # Assignments would become hints, which only our own extender follows.
        return replace(cheapest.plan, assigned={})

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


def _added(result: ScaleUpPlan) -> int:
    return sum(after - before for _, before, after in result.sizes)


def _uids(result: ScaleUpPlan) -> set[str]:
    return {pod.uid for pod, _ in result.placements}
