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

    growths: tuple[GroupScaleUp, ...] = ()
    short: tuple[tuple[str, Rejection], ...] = ()


def extend_to_min_size(
    growths: Sequence[GroupScaleUp], scene: ScaleUpInput
) -> tuple[GroupScaleUp, ...]:
    """Extend each scale-up to its group's minimum size, as far as limits allow."""
    known = {candidate.group.name: candidate for candidate in scene.candidates}
    budget = _NodeBudget(scene)
    for scale_up in growths:
        budget.take(known[scale_up.name].template, scale_up.count)
    extended = []
    for scale_up in growths:
        candidate = known[scale_up.name]
        missing = max(0, candidate.group.min_size - scale_up.size_after)
        granted, _ = budget.granted(candidate.template, missing)
        extended.append(replace(scale_up, size_after=scale_up.size_after + granted))
    return tuple(extended)


def enforce_min_sizes(scene: ScaleUpInput) -> MinSizeResult:
    """Scale up all groups that are below their minimum size, in input order."""
    budget = _NodeBudget(scene)
    growths: list[GroupScaleUp] = []
    short: list[tuple[str, Rejection]] = []
    for candidate in scene.candidates:
        group, size = candidate.group, candidate.size
        if size >= group.min_size:
            continue
        reason = skip_reason(budget.scene, candidate)
        if reason is None:
            # A zero-or-max group has no intermediate size.
            target = group.max_size if group.is_zero_or_max else group.min_size
            granted, reason = budget.granted(candidate.template, target - size)
            growths.append(
                GroupScaleUp(name=group.name, size_before=size, size_after=size + granted)
            )
        if reason is not None:
            short.append((group.name, reason))
    return MinSizeResult(tuple(scale_up for scale_up in growths if scale_up.count), tuple(short))


class _NodeBudget:
    """Tracks cluster limits across consecutive scale-ups."""

    def __init__(self, scene: ScaleUpInput) -> None:
        self.scene = replace(scene, tracker=scene.tracker.fork())

    def take(self, template: NodeTemplate | Rejection, count: int) -> None:
        """Charge new nodes to the limits."""
        assert isinstance(template, NodeTemplate)
        self.scene.tracker.consume(template, count)
        self.scene = replace(self.scene, node_count=self.scene.node_count + count)

    def granted(
        self, template: NodeTemplate | Rejection, wanted: int
    ) -> tuple[int, Rejection | None]:
        """Charge as many nodes as allowed; return their count and any limit reached."""
        assert isinstance(template, NodeTemplate)
        total_max = self.scene.bounds.nodes_total_max
        space = max(0, total_max - self.scene.node_count) if total_max else wanted
        allowance = self.scene.tracker.allowed(template, min(wanted, space))
        self.take(template, allowance.count)
        if allowance.count < min(wanted, space):
            return allowance.count, allowance.refusal
        return allowance.count, CLUSTER_FULL if space < wanted else None
