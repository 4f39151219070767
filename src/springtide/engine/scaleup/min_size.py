"""Groups below their smallest size: by how many nodes limits let them be raised.

A group that grows for pods grows to its minimum at least. With Cluster Autoscaler's enforcement of
minimum sizes, groups that no pod needs are raised too. Either way nobody is raised beyond what the
cluster may have; what keeps a group below its minimum is told.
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
    """What is raised, and which groups stay below their minimum, each with what is in the way."""

    growths: tuple[GroupScaleUp, ...] = ()
    short: tuple[tuple[str, Rejection], ...] = ()


def extend_to_min_size(
    growths: Sequence[GroupScaleUp], scene: ScaleUpInput
) -> tuple[GroupScaleUp, ...]:
    """Return the growths, each up to the minimum of its group as far as limits allow."""
    known = {candidate.group.name: candidate for candidate in scene.candidates}
    room = _NodeBudget(scene)
    for growth in growths:
        room.take(known[growth.name].template, growth.count)
    grown = []
    for growth in growths:
        candidate = known[growth.name]
        missing = max(0, candidate.group.min_size - growth.size_after)
        granted, _ = room.granted(candidate.template, missing)
        grown.append(replace(growth, size_after=growth.size_after + granted))
    return tuple(grown)


def enforce_min_sizes(scene: ScaleUpInput) -> MinSizeResult:
    """Return how all groups below their minimum are raised, in their order."""
    room = _NodeBudget(scene)
    growths: list[GroupScaleUp] = []
    short: list[tuple[str, Rejection]] = []
    for candidate in scene.candidates:
        group, size = candidate.group, candidate.size
        if size >= group.min_size:
            continue
        reason = skip_reason(room.scene, candidate)
        if reason is None:
            # One that has all of its nodes or none cannot stop on the way.
            target = group.max_size if group.is_zero_or_max else group.min_size
            granted, reason = room.granted(candidate.template, target - size)
            growths.append(
                GroupScaleUp(name=group.name, size_before=size, size_after=size + granted)
            )
        if reason is not None:
            short.append((group.name, reason))
    return MinSizeResult(tuple(growth for growth in growths if growth.count), tuple(short))


class _NodeBudget:
    """What limits leave while groups are raised one after the other."""

    def __init__(self, scene: ScaleUpInput) -> None:
        self.scene = replace(scene, tracker=scene.tracker.fork())

    def take(self, template: NodeTemplate | Rejection, count: int) -> None:
        """Count new nodes."""
        assert isinstance(template, NodeTemplate)
        self.scene.tracker.consume(template, count)
        self.scene = replace(self.scene, node_count=self.scene.node_count + count)

    def granted(
        self, template: NodeTemplate | Rejection, wanted: int
    ) -> tuple[int, Rejection | None]:
        """Count as many new nodes as limits allow; return their number, and what allows no more."""
        assert isinstance(template, NodeTemplate)
        total_max = self.scene.bounds.nodes_total_max
        space = max(0, total_max - self.scene.node_count) if total_max else wanted
        allowance = self.scene.tracker.allowed(template, min(wanted, space))
        self.take(template, allowance.count)
        if allowance.count < min(wanted, space):
            return allowance.count, allowance.refusal
        return allowance.count, CLUSTER_FULL if space < wanted else None
