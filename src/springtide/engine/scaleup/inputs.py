"""What one step of growing is decided on: groups, pods, limits, and how to decide."""

from collections.abc import Callable, Mapping, Sequence

import msgspec

from springtide.base.clock import Clock
from springtide.engine.placement.classes import PodClass
from springtide.engine.scaleup.batches import PodBatch
from springtide.engine.scaleup.estimator import NodeEstimate
from springtide.engine.scaleup.limits import (
    EstimationLimiter,
    EstimationThreshold,
    cluster_threshold,
    group_threshold,
)
from springtide.engine.scaleup.quotas import CapacityQuota, CapacityTracker
from springtide.engine.scaleup.similarity import GroupSimilarity
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.node_group import NodeGroup
from springtide.model.rejection import Rejection


class ScaleUpLimits(msgspec.Struct, frozen=True, kw_only=True):
    """How far one plan may go; 0 does not bound. Defaults are Cluster Autoscaler's."""

    nodes_per_step_max: int = 1000
    nodes_total_max: int = 0
    step_duration_s_max: float = 10.0
    quotas: tuple[CapacityQuota, ...] = ()


class ScaleUpOptions(msgspec.Struct, frozen=True, kw_only=True):
    """How to decide: spread over similar groups or not, take a part of the pods or not.

    `asks_skipped` asks groups that may not grow about pods that fit nowhere, so that the answer
    names what is in the way after that. `raises_to_minimum` raises groups below their minimum size
    that no pod needs.
    """

    similarity: GroupSimilarity | None = None
    is_all_or_nothing: bool = False
    asks_skipped: bool = False
    raises_to_minimum: bool = False


class CandidateGroup(msgspec.Struct, frozen=True, kw_only=True):
    """One group: its nodes so far, what a new one would be, and what it says to every class.

    `closed` is what keeps the group from growing whatever is asked, known to the caller.
    """

    group: NodeGroup
    size: int
    template: NodeTemplate | Rejection
    verdicts: Mapping[PodClass, Rejection | None] = {}
    closed: Rejection | None = None


Estimator = Callable[[CandidateGroup, Sequence[PodBatch], Sequence[CandidateGroup]], NodeEstimate]
"""Says how many nodes of a group pods need, given the similar groups that would share them."""


class ScaleUpInput(msgspec.Struct, frozen=True, kw_only=True):
    """What is decided on: the groups, the pods that wait, and how much there is already."""

    candidates: Sequence[CandidateGroup]
    waiting: Sequence[PodBatch]
    tracker: CapacityTracker
    node_count: int
    estimator: Estimator
    bounds: ScaleUpLimits = ScaleUpLimits()
    manner: ScaleUpOptions = ScaleUpOptions()


def build_limiter(
    candidate: CandidateGroup,
    similar: Sequence[CandidateGroup],
    *,
    bounds: ScaleUpLimits,
    node_count: int,
    clock: Clock,
) -> EstimationLimiter:
    """Return the limiter of one estimate: the step, the groups' own sizes, the cluster."""
    rooms = [(each.group.max_size, each.size) for each in (candidate, *similar)]
    return EstimationLimiter(
        (
            EstimationThreshold(bounds.nodes_per_step_max, bounds.step_duration_s_max),
            group_threshold(rooms),
            cluster_threshold(bounds.nodes_total_max, node_count),
        ),
        clock,
    )
