"""Bounds the price of one component of a plan, and packs the pods that get new nodes.

The packing covers the pods that the cost model can express. The bound covers the others too, with
their rules dropped: a rule can only forbid nodes, so it never makes a plan cheaper.
"""

from collections import defaultdict
from collections.abc import Callable, Container, Iterator, Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from springtide.engine.cost.bound import lower_bound
from springtide.engine.cost.model import CostModel, with_spare_core
from springtide.engine.cost.problem import NodeSupply, PackingProblem
from springtide.engine.cost.search import find_packing
from springtide.engine.cost.supply import cluster_limits, priced_templates, supply_of
from springtide.engine.placement.classes import PodClass, without_constraints
from springtide.engine.scaleup.batch_rules import has_exclusive_volumes
from springtide.engine.scaleup.batches import PodBatch, batch_pods
from springtide.engine.scaleup.components import part_of
from springtide.engine.scaleup.estimation_context import EstimationContext, prepare_estimates
from springtide.engine.scaleup.expander import Expander
from springtide.engine.scaleup.plan_types import NodeLayout, PlanInput, ScaleUpPlan, SizedGroup
from springtide.engine.scaleup.planner import plan
from springtide.engine.scheduler.framework.inter_pod_affinity import scope_of
from springtide.engine.scheduler.framework.pod_info import PodInfo
from springtide.model.capacity_request import virtual_owner
from springtide.model.ledger import Ledger
from springtide.model.node import HOSTNAME_LABEL
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod

SAVING_MIN: Final = 0.01
"""Where the greedy nodes need spare ones, a tighter packing seldom holds and is slow to verify. It is
sought only if the bound leaves this share of the whole plan's price to be saved."""

_Batches = Sequence[tuple[PodBatch, int | None]]
"""Each batch comes with the priority of the groups that it may use, or None for all."""


class ComponentPacking(msgspec.Struct, frozen=True, kw_only=True, eq=False):
    """The result for the `pods` that the greedy plan puts on new nodes of a component's `groups`.

    No such nodes cost less than `bound`. `plan` is None unless it runs the greedy plan's pods for no
    more money. The pods with a UID in `optimized` were packed. Each of the `sufficient_groups` fits
    all pods.
    """

    inputs: PlanInput
    groups: frozenset[str]
    pods: Sequence[Pod]
    bound: float
    plan: ScaleUpPlan | None
    optimized: frozenset[str]
    sufficient_groups: frozenset[str]


class ComponentSearch:
    """Searches the components of one input, starting from its greedy plan.

    `verified` is that plan with its spare nodes.
    """

    def __init__(
        self,
        inputs: PlanInput,
        chain: Sequence[Expander],
        greedy: ScaleUpPlan,
        remaining_s: Callable[[], float],
        *,
        verified: ScaleUpPlan,
        in_any_order: bool,
        moves_gangs: bool,
    ) -> None:
        self._inputs = inputs
        self._chain = chain
        self._greedy = greedy
        self._verified = verified
        self._remaining_s = remaining_s
        self._in_any_order = in_any_order
        self._moves_gangs = moves_gangs
        usable = priced_templates(inputs.groups)
        self._supplies = {sized.group.name: _supply(sized, greedy, inputs) for sized, _ in usable}
        self._limits = [
            (dict(zip(self._supplies, weights, strict=True)), remaining)
            for weights, remaining in cluster_limits(usable, inputs.tables.ledger, inputs.bounds)
        ]

    def run(self, part: PlanInput) -> ComponentPacking | None:
        """Return None if the component needs no new node."""
        templates = [template for _, template in priced_templates(part.groups)]
        groups = [template.group.name for template in templates]
        batches = list(self._batches(groups))
        if not batches:
            return None
        relaxed = [
            (replace(batch, pod_class=self._without_rules(batch.pod_class)), priority)
            for batch, priority in batches
        ]
        classes = dict.fromkeys(batch.pod_class for batch, _ in relaxed)
        contexts = prepare_estimates(templates, part.tables, Overlay(part.tables.ledger), classes)
        free = self._free_batches(batches)
        model = CostModel(free, contexts)
        bound = model_bound = self._bound(model, groups)
        if free != relaxed:
            bound = max(bound, self._bound(CostModel(relaxed, contexts), groups))
            bound = max(bound, self._exclusive_bound(batches, contexts, groups))
        layout = self._layout(model, groups, model_bound) if self._may_pay(groups, bound) else {}
        cheaper = self._checked(part, layout) if layout else None
        modelled = (pod.uid for shape in model.shapes for pod in shape)
        return ComponentPacking(
            inputs=part,
            groups=frozenset(groups),
            pods=[pod for batch, _ in batches for pod in batch.pods],
            bound=bound,
            plan=cheaper,
            optimized=frozenset(cheaper.assigned if cheaper else modelled),
            sufficient_groups=frozenset(
                context.template.group.name
                for context in contexts
                if not any(context.rejections.values())
            ),
        )

    def total_bound(self, results: Sequence[ComponentPacking]) -> float:
        """Return the sum of the bounds, and of the minimum sizes that other groups must reach."""
        searched = {group for result in results for group in result.groups}
        others = (supply for group, supply in self._supplies.items() if group not in searched)
        forced = sum(supply.price * supply.min_count for supply in others)
        return forced + sum(result.bound for result in results)

    def _batches(self, groups: Container[str]) -> Iterator[tuple[PodBatch, int | None]]:
        """Yield the pods on new nodes. With the priority expander, each keeps its group's priority."""
        by_priority: dict[int | None, list[Pod]] = defaultdict(list)
        for step in self._greedy.steps:
            if step.group.name in groups:
                pods = by_priority[step.group.priority if is_ranked(self._chain) else None]
                pods += (pod for node in step.nodes for pod in node.pods)
        for priority, pods in by_priority.items():
            yield from ((batch, priority) for batch in batch_pods(pods, self._inputs.classifier))

    def _free_batches(self, batches: _Batches) -> _Batches:
        """Return the pods that have no rules, and that a layout may move."""
        # The model knows no domains, so a gang with a topology constraint keeps its greedy nodes.
        confined = {
            pod.uid
            for gang in self._inputs.gangs
            if gang.topology or (gang.minimum > 1 and not self._moves_gangs)
            for pod in gang.pods
        }
        free = []
        for batch, priority in batches:
            pods = tuple(
                pod
                for pod in batch.pods
                # The pods of a request can carry no hint until they exist.
                if pod.uid not in confined and not (self._in_any_order and virtual_owner(pod))
            )
            if pods and self._without_rules(batch.pod_class) is batch.pod_class:
                free.append((replace(batch, pods=pods), priority))
        return free

    def _without_rules(self, pod_class: PodClass) -> PodClass:
        """Return the class without what keeps its pods from sharing a node or a domain."""
        storage = self._inputs.tables.framework.storage
        if pod_class.ports or has_exclusive_volumes(pod_class, storage):
            pod_class = replace(pod_class, ports=(), disks=(), claims=())
        return without_constraints(pod_class)

    def _may_pay(self, groups: Container[str], bound: float) -> bool:
        price = price_of(self._verified, groups)
        has_spare_nodes = price != price_of(self._greedy, groups)
        return not has_spare_nodes or price - bound >= SAVING_MIN * (self._verified.price or 0.0)

    def _bound(self, model: CostModel, groups: Sequence[str]) -> float:
        return lower_bound(self._problem(model, groups), self._remaining_s) if model.shapes else 0.0

    def _exclusive_bound(
        self, batches: _Batches, contexts: Sequence[EstimationContext], groups: Sequence[str]
    ) -> float:
        """Return the bound for the largest workload alone whose replicas may not share a node."""
        ledger = self._inputs.tables.ledger
        exclusive = [entry for entry in batches if _avoids_itself(entry[0].pod_class.info, ledger)]
        if not exclusive:
            return 0.0
        batch, priority = max(exclusive, key=lambda entry: len(entry[0].pods))
        relaxed = replace(batch, pod_class=self._without_rules(batch.pod_class))
        model = CostModel([(relaxed, priority)], contexts)
        for node_type in model.types:
            node_type.pods_max.clip(max=1, out=node_type.pods_max)
        return self._bound(model, groups)

    def _checked(self, part: PlanInput, layout: NodeLayout) -> ScaleUpPlan | None:
        """Let the planner apply the layout and place what it leaves out. Return None if that loses."""
        result, greedy = (
            plan(replace(part, layout=layout), self._chain),
            part_of(self._greedy, part),
        )
        is_as_good = (result.price or 0.0) <= (greedy.price or 0.0) and runs_as_much(result, greedy)
        return result if is_as_good else None

    def _layout(self, model: CostModel, groups: Sequence[str], bound: float) -> NodeLayout:
        if not model.shapes:
            return {}
        problem = self._problem(model, groups)
        packing = find_packing(problem, bound, self._remaining_s)
        if packing is None or round(packing.price, 6) > price_of(self._greedy, groups):
            return {}
        return model.layout(packing, problem.supplies)

    def _problem(self, model: CostModel, groups: Sequence[str]) -> PackingProblem:
        limits = [([weights[name] for name in groups], rest) for weights, rest in self._limits]
        return PackingProblem(
            demand=model.demand,
            types=list(map(with_spare_core, model.types)) if self._in_any_order else model.types,
            supplies=[self._supplies[name] for name in groups],
            limits=[(weights, rest) for weights, rest in limits if any(weights)],
        )


def price_of(result: ScaleUpPlan, groups: Container[str]) -> float:
    """Return the price of the nodes that a plan adds to these groups."""
    sizes = tuple(entry for entry in result.sizes if entry[0] in groups)
    return replace(result, sizes=sizes).price or 0.0


def runs_as_much(candidate: ScaleUpPlan, baseline: ScaleUpPlan) -> bool:
    gangs = zip(candidate.gangs, baseline.gangs, strict=True)
    return placed_uids(candidate) >= placed_uids(baseline) and all(
        new.is_met >= old.is_met for new, old in gangs
    )


def placed_uids(result: ScaleUpPlan) -> set[str]:
    return {pod.uid for pod, _ in result.placements}


def is_ranked(chain: Sequence[Expander]) -> bool:
    return any(expander.name == "priority" for expander in chain)


def _avoids_itself(info: PodInfo, ledger: Ledger) -> bool:
    return any(
        term.topology_key == HOSTNAME_LABEL
        and scope_of(term, info, ledger).contains(info.namespace, dict(info.labels))
        for term in info.spec.neighbours.anti_affinity
    )


def _supply(sized: SizedGroup, greedy: ScaleUpPlan, inputs: PlanInput) -> NodeSupply:
    supply = supply_of(sized)
    added = next(after - before for name, before, after in greedy.sizes if name == sized.group.name)
    if not added:
        return supply
    # A cluster limit may have kept the group below its minimum size.
    batch = min(supply.batch, added)
    is_forced = inputs.options.raises_to_minimum and sized.size < sized.group.min_size
    return replace(supply, batch=batch, min_count=batch if is_forced else 0)
