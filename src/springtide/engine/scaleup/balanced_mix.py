"""Proposes equal numbers of equal nodes in each zone, for pods that must spread over zones.

The packing fills one group at a time, so it may put most nodes in one zone, where the scheduler
cannot use them. Spare nodes then patch that at a high price.
"""

from collections.abc import Container, Iterator, Sequence
from math import ceil
from typing import Final

from msgspec.structs import replace

from springtide.base.resource_names import CPU
from springtide.engine.scaleup.plan_types import PlanInput, PlanStep, ScaleUpPlan, SizedGroup
from springtide.engine.scaleup.quotas import CapacityTracker, build_tracker, shared_quotas
from springtide.engine.scaleup.trimming import removable_nodes, without_nodes
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.node import HOSTNAME_LABEL
from springtide.model.resources import amounts

GROWTH: Final = 1.2
"""Each proposal of a mix is larger than the last by this factor, up to twice the first."""

_Member = tuple[SizedGroup, NodeTemplate]


def expense(current: ScaleUpPlan, inputs: PlanInput) -> float:
    """Return the price of the new nodes, or their CPUs unless all groups have a price."""
    costs = _node_costs(inputs)
    return sum(costs[name] * (after - size) for name, size, after in current.sizes if after > size)


def balanced_mixes(
    packed: ScaleUpPlan, inputs: PlanInput, movable: Container[str]
) -> Iterator[ScaleUpPlan]:
    """Yield growing plans for each kind of node that the packed plan adds, the main kind first.

    Their new nodes have no pods yet, so all pods on new nodes must be `movable`.
    """
    planned = (pod for pod, _ in packed.placements if pod.uid in movable)
    keys = {item.topology_key for pod in planned for item in pod.spec.neighbours.hard_spread}
    keys.discard(HOSTNAME_LABEL)
    used = [name for name, size, after in packed.sizes if after > size]
    nodes = [node for name in used for node in removable_nodes(packed, name, movable)]
    empty = without_nodes(packed, nodes, inputs.options)
    if len(keys) != 1 or not nodes or empty is None or empty.steps:
        return
    (key,), costs = keys, _node_costs(inputs)
    # The expanders chose the used groups, so those stand for their zones.
    members = sorted(_members(inputs), key=lambda member: member[0].group.name not in used)
    mixes: dict[object, dict[str, _Member]] = {}
    for sized, template in members:
        kind = (template.node.allocatable, template.node.taints)
        if _may_join_mix(sized, template, key) and (kind in mixes or sized.group.name in used):
            mixes.setdefault(kind, {}).setdefault(template.node.labels[key], (sized, template))
    spent = {
        name: costs[name] * (after - size) for name, size, after in packed.sizes if name in used
    }
    zonal = [list(mix.values()) for mix in mixes.values() if len(mix) > 1]
    for mix in sorted(zonal, key=lambda mix: -sum(spent.get(s.group.name, 0) for s, _ in mix)):
        if cost := sum(costs[sized.group.name] for sized, _ in mix):
            yield from _growing(empty, inputs, mix, ceil(sum(spent.values()) / cost), key)


def _may_join_mix(sized: SizedGroup, template: NodeTemplate, key: str) -> bool:
    """Only the planner knows which pods fit a group whose nodes may differ from its template."""
    is_certain = key in template.node.labels and not (template.variants or template.excluded)
    is_settled = sized.blocked_by is None and not sized.upcoming
    return is_certain and is_settled and not sized.group.is_zero_or_max


def _growing(
    empty: ScaleUpPlan, inputs: PlanInput, mix: Sequence[_Member], first: int, key: str
) -> Iterator[ScaleUpPlan]:
    quotas = (*inputs.bounds.quotas, *shared_quotas(sized.group for sized in inputs.groups))
    tracker, count = build_tracker(inputs.tables.ledger, quotas), max(first, 1)
    while count <= 2 * first and _is_within_limits(inputs, mix, count, tracker.fork()):
        steps = tuple(
            PlanStep(
                group=sized.group,
                size_before=sized.size,
                size_after=sized.size + count,
                nodes=(),
                reason=f"balanced for the pods that spread over {key}",
                is_balanced=True,
            )
            for sized, _ in mix
        )
        after = {step.group.name: step.size_after for step in steps}
        sizes = tuple((name, size, after.get(name, size)) for name, size, _ in empty.sizes)
        yield replace(empty, steps=steps, sizes=sizes)
        count = max(count + 1, round(count * GROWTH))


def _is_within_limits(
    inputs: PlanInput, mix: Sequence[_Member], count: int, tracker: CapacityTracker
) -> bool:
    ledger, total_max = inputs.tables.ledger, inputs.bounds.nodes_total_max
    if 0 < total_max < ledger.count - len(ledger.vacant) + count * len(mix):
        return False
    for sized, template in mix:
        if not sized.group.min_size <= sized.size + count <= sized.group.max_size:
            return False
        if tracker.allowed(template, count).count < count:
            return False
        tracker.consume(template, count)
    return True


def _members(inputs: PlanInput) -> list[_Member]:
    return [(s, s.template) for s in inputs.groups if isinstance(s.template, NodeTemplate)]


def _node_costs(inputs: PlanInput) -> dict[str, float]:
    members = _members(inputs)
    if all(sized.group.price is not None for sized, _ in members if sized.blocked_by is None):
        return {sized.group.name: sized.group.price or 0.0 for sized, _ in members}
    return {
        sized.group.name: amounts(template.node.allocatable).get(CPU, 0)
        for sized, template in members
    }
