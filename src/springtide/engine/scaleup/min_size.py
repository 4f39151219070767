"""Scales node groups up to their minimum size.

A group that scales up for pods always grows to at least its minimum. With minimum size enforcement,
so does a group that no pod needs. Cluster limits apply in both cases.
"""

from collections.abc import Sequence

import msgspec
from msgspec.structs import replace

from springtide.engine.scaleup.decision import GroupScaleUp, skip_reason
from springtide.engine.scaleup.inputs import ScaleUpInput
from springtide.engine.scaleup.unschedulable import LIMIT
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.rejection import Rejection

CLUSTER_FULL = Rejection(rule=LIMIT, reasons=("max total nodes in cluster reached",))


class MinSizeResult(msgspec.Struct, frozen=True):
    """The scale-ups, and the groups that stay below their minimum with the reason."""

    scale_ups: tuple[GroupScaleUp, ...] = ()
    below_min: tuple[tuple[str, Rejection], ...] = ()


def extend_to_min_size(
    scale_ups: Sequence[GroupScaleUp], inputs: ScaleUpInput
) -> tuple[GroupScaleUp, ...]:
    """Extend each scale-up to its group's minimum size, as far as limits allow."""
    by_name = {candidate.group.name: candidate for candidate in inputs.candidates}
    budget = _NodeBudget(inputs)
    for scale_up in scale_ups:
        budget.consume(by_name[scale_up.name].template, scale_up.count)
    extended = []
    for scale_up in scale_ups:
        candidate = by_name[scale_up.name]
        missing = max(0, candidate.group.min_size - scale_up.size_after)
        granted, _ = budget.grant(candidate.template, missing)
        extended.append(replace(scale_up, size_after=scale_up.size_after + granted))
    return tuple(extended)


def enforce_min_sizes(inputs: ScaleUpInput) -> MinSizeResult:
    """Scale up all groups that are below their minimum size, in input order."""
    budget = _NodeBudget(inputs)
    scale_ups: list[GroupScaleUp] = []
    below_min: list[tuple[str, Rejection]] = []
    for candidate in inputs.candidates:
        group, size = candidate.group, candidate.size
        if size >= group.min_size:
            continue
        reason = skip_reason(budget.inputs, candidate)
        if reason is None:
            # A zero-or-max group has no intermediate size.
            target = group.max_size if group.is_zero_or_max else group.min_size
            granted, reason = budget.grant(candidate.template, target - size)
            scale_ups.append(
                GroupScaleUp(name=group.name, size_before=size, size_after=size + granted)
            )
        if reason is not None:
            below_min.append((group.name, reason))
    return MinSizeResult(
        tuple(scale_up for scale_up in scale_ups if scale_up.count), tuple(below_min)
    )


class _NodeBudget:
    """Tracks cluster limits across consecutive scale-ups."""

    def __init__(self, inputs: ScaleUpInput) -> None:
        self.inputs = replace(inputs, tracker=inputs.tracker.fork())

    def consume(self, template: NodeTemplate | Rejection, count: int) -> None:
        """Charge new nodes to the limits."""
        assert isinstance(template, NodeTemplate)
        self.inputs.tracker.consume(template, count)
        self.inputs = replace(self.inputs, node_count=self.inputs.node_count + count)

    def grant(self, template: NodeTemplate | Rejection, count: int) -> tuple[int, Rejection | None]:
        """Charge as many nodes as allowed; return their count and any limit reached."""
        assert isinstance(template, NodeTemplate)
        total_max = self.inputs.bounds.nodes_total_max
        space = max(0, total_max - self.inputs.node_count) if total_max else count
        allowance = self.inputs.tracker.allowed(template, min(count, space))
        self.consume(template, allowance.count)
        if allowance.count < min(count, space):
            return allowance.count, allowance.rejection
        return allowance.count, CLUSTER_FULL if space < count else None
