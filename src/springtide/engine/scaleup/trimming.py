"""Takes new nodes out of a plan, as far as the groups' sizes and the planned pods allow."""

from collections import Counter
from collections.abc import Collection, Container, Iterator
from itertools import takewhile
from typing import Final

from msgspec.structs import replace

from springtide.engine.scaleup.apply import new_node_names
from springtide.engine.scaleup.inputs import ScaleUpOptions
from springtide.engine.scaleup.plan_types import PlanStep, ScaleUpPlan
from springtide.engine.scaleup.unschedulable import LIMIT
from springtide.model.node_group import NodeGroup

_BALANCED_STEPS: Final = 12
"""The balanced plan that was a sixth smaller has failed, so the next try is halfway to it."""


def smaller_plans(
    current: ScaleUpPlan, movable: Container[str], options: ScaleUpOptions, *, is_balanced: bool
) -> Iterator[tuple[ScaleUpPlan, bool]]:
    """Yield the plan without some nodes, the most expensive first, and whether that is a long shot.

    Only pods with a UID in `movable` may lose their nodes. A balanced plan stays as even as it can.
    """
    prices = {step.group.name: step.group.price or 0.0 for step in current.steps}
    by_group = {group: removable_nodes(current, group, movable) for group in prices}
    groups = sorted(prices, key=lambda name: (-prices[name], -len(by_group[name]) * is_balanced))
    removable = [by_group[group] for group in groups if by_group[group]]
    if is_balanced:
        most = max(1, min(map(len, removable), default=0) // _BALANCED_STEPS)
        counts = dict.fromkeys((most, 1) if len(removable) > 1 else ())
        removals = [[name for names in removable for name in names[:count]] for count in counts]
        removals += (names[:1] for names in removable)
    else:
        removals = [
            names[: len(names) >> halvings]
            for names in removable
            for halvings in range(len(names).bit_length())
        ]
    for names in removals:
        if smaller := without_nodes(current, names, options):
            yield smaller, len(names) > 1 and not is_balanced


def removable_nodes(current: ScaleUpPlan, group: str, movable: Container[str]) -> list[str]:
    """Return the group's new nodes that have only movable pods, the last one first."""
    steps = [step for step in current.steps if step.group.name == group]
    # Pods that a limit leaves pending would use any node that the others do not.
    rejections = (pair for item in current.obstacles for pair in item.on_groups)
    if any(name == group and why.rule == LIMIT for name, why in rejections):
        steps = [step for step in steps if step.is_spare]
    pods_on = {node.name: node.pods for step in steps for node in step.nodes}
    # A gang's domain may be named after its node, which must therefore keep its number.
    confined = {pod.uid for item in current.gangs if item.domains for pod in item.gang.pods}
    last_first = takewhile(
        lambda name: confined.isdisjoint(pod.uid for pod in pods_on.get(name, ())),
        reversed([name for step in steps for name in node_names(step)]),
    )
    return [name for name in last_first if all(p.uid in movable for p in pods_on.get(name, ()))]


def without_nodes(
    current: ScaleUpPlan, names: Collection[str], options: ScaleUpOptions
) -> ScaleUpPlan | None:
    """Return the plan without these nodes and their pods, or None if a group needs the nodes.

    The other nodes are numbered anew.
    """
    dropped, removed, steps = set(names), Counter[str](), []
    for step in current.steps:
        group = step.group.name
        kept = [name for name in node_names(step) if name not in dropped]
        before = step.size_before - removed[group]
        after = before + len(kept)
        removed[group] = step.size_after - after
        renamed = dict(zip(kept, new_node_names(group, before, after), strict=True))
        nodes = (replace(n, name=renamed[n.name]) for n in step.nodes if n.name in renamed)
        if kept:
            steps.append(replace(step, size_before=before, size_after=after, nodes=tuple(nodes)))
    # A group does not shrink by leaving an upcoming node unused.
    sizes = tuple((name, old, max(old, new - removed[name])) for name, old, new in current.sizes)
    groups = {step.group.name: step.group for step in current.steps if removed[step.group.name]}
    for name, before, after in sizes:
        if name in groups and not _is_allowed(groups[name], before, after, options):
            return None
    return replace(current, steps=tuple(steps), sizes=sizes)


def _is_allowed(group: NodeGroup, before: int, after: int, options: ScaleUpOptions) -> bool:
    """Return whether a scale-up may stop short at this size."""
    if after == before:
        return before >= group.min_size or not options.raises_to_minimum
    return after >= group.min_size and not group.is_zero_or_max


def node_names(step: PlanStep) -> tuple[str, ...]:
    return new_node_names(step.group.name, step.size_before, step.size_after)
