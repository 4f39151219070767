"""Orders pods so that those which fit the fewest groups are planned first.

The others then fill the cards that these need anyway. Such a plan replaces that of the expanders
only if it is better in every group, so it never overrides their choice.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence

from springtide.engine.scaleup.estimation_context import EstimationContext
from springtide.engine.scaleup.plan_types import PlanInput, ScaleUpPlan
from springtide.model.capacity_request import is_spare
from springtide.model.pod import Pod


def fewest_groups_first(
    inputs: PlanInput, plan: ScaleUpPlan, contexts: Mapping[str, EstimationContext]
) -> Sequence[Sequence[Pod]]:
    """Return the pods in tiers, or none if those that share cards all fit as many of a plan's groups."""
    used = [contexts[name] for name in {step.group.name for step in plan.steps}]
    if sum(bool(context.template.inventories) for context in used) <= 1:
        return ()
    if all(before == after for _, before, after in plan.sizes):
        return ()
    tiers: dict[int, list[Pod]] = defaultdict(list)
    others: list[Pod] = []
    for pod_class, pods in inputs.classifier.classify_runs(inputs.pending):
        # A class that existing nodes have held is not evaluated, and counts as fitting.
        choices = sum(context.rejections.get(pod_class) is None for context in used)
        tier = tiers[choices] if choices and pod_class.device_requests else others
        tier += (pod for pod in pods if not is_spare(pod))
    return [*(tiers[key] for key in sorted(tiers)), others] if len(tiers) > 1 else ()


def is_improvement(candidate: ScaleUpPlan, plan: ScaleUpPlan) -> bool:
    """Return whether a candidate runs the plan's pods on a part of its new nodes."""
    saved = [old[2] - new[2] for old, new in zip(plan.sizes, candidate.sizes, strict=True)]
    placed = {pod.uid for pod, _ in candidate.placements}
    return any(saved) and min(saved) >= 0 and all(pod.uid in placed for pod, _ in plan.placements)
