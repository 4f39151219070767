"""How many spare nodes a plan may get, and whether its groups could add them."""

from typing import Final

from springtide.engine.scaleup.plan_types import PlanInput, ScaleUpPlan
from springtide.engine.scaleup.quotas import build_tracker, shared_quotas
from springtide.engine.templates.builder import NodeTemplate

SPARE_NODES_MIN: Final = 4
"""A plan may get this many spare nodes, or as many as it has. More is a reason to pack instead."""


def spare_nodes_max(packed: ScaleUpPlan) -> int:
    return max(SPARE_NODES_MIN, sum(after - size for _, size, after in packed.sizes))


def only_count_is_open(inputs: PlanInput, packed: ScaleUpPlan) -> bool:
    """Return whether all pods need new nodes, and no limit keeps their groups from adding spare ones.

    kube-scheduler's own choices then decide how many nodes the pods need, but not whether they do.
    """
    if packed.on_existing or packed.obstacles or inputs.bounds.nodes_total_max:
        return False
    if any(sized.upcoming or sized.absent for sized in inputs.groups):
        return False
    # Where one pod must be near another, no further node makes up for a bad choice.
    if any(pod.spec.neighbours.affinity for pod in inputs.pending):
        return False
    shared = shared_quotas(sized.group for sized in inputs.groups)
    tracker = build_tracker(inputs.tables.ledger, (*inputs.bounds.quotas, *shared))
    added = {name: after - size for name, size, after in packed.sizes if after > size}
    for sized in inputs.groups:
        if sized.group.name not in added or not isinstance(sized.template, NodeTemplate):
            continue
        count = added[sized.group.name] + spare_nodes_max(packed)
        allowed = tracker.allowed(sized.template, count).count
        if min(allowed, sized.group.max_size - sized.size) < count:
            return False
        tracker.consume(sized.template, count)
    return True
