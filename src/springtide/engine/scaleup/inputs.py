"""Inputs of one scale-up decision."""

from collections.abc import Callable, Mapping, Sequence
from typing import Final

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

AUTOSCALER_STEP_S: Final = 10.0
"""Cluster Autoscaler's time limit for one estimate."""


class ScaleUpLimits(msgspec.Struct, frozen=True, kw_only=True):
    """Limits of a plan; 0 means unlimited.

    An estimate's work is bounded by its nodes. Only a controller, which must keep to its loop, also
    limits the time, so that a report has one answer for one input.
    """

    nodes_per_step_max: int = 1000
    nodes_total_max: int = 0
    step_duration_s_max: float = 0.0
    quotas: tuple[CapacityQuota, ...] = ()


class ScaleUpOptions(msgspec.Struct, frozen=True, kw_only=True):
    """Options for balancing similar groups and for all-or-nothing scale-ups.

    `checks_skipped` also runs the filters on ineligible groups, to report the next obstacle.
    `raises_to_minimum` enforces the minimum size of groups that no pod needs.
    """

    similarity: GroupSimilarity | None = None
    is_all_or_nothing: bool = False
    checks_skipped: bool = False
    raises_to_minimum: bool = False


class CandidateGroup(msgspec.Struct, frozen=True, kw_only=True):
    """A node group with its size, its template and its filter result for each class.

    `blocked_by` is a reason, supplied by the caller, why the group cannot scale up at all.
    """

    group: NodeGroup
    size: int
    template: NodeTemplate | Rejection
    rejections: Mapping[PodClass, Rejection | None] = {}
    blocked_by: Rejection | None = None


Estimator = Callable[[CandidateGroup, Sequence[PodBatch], Sequence[CandidateGroup]], NodeEstimate]
"""Estimates a group's node count, given the similar groups that would share the nodes."""


class ScaleUpInput(msgspec.Struct, frozen=True, kw_only=True):
    """The groups, pending pods and current usage that one decision is based on."""

    candidates: Sequence[CandidateGroup]
    pending: Sequence[PodBatch]
    tracker: CapacityTracker
    node_count: int
    estimator: Estimator
    bounds: ScaleUpLimits = ScaleUpLimits()
    options: ScaleUpOptions = ScaleUpOptions()


def build_limiter(
    candidate: CandidateGroup,
    similar: Sequence[CandidateGroup],
    *,
    bounds: ScaleUpLimits,
    node_count: int,
    clock: Clock,
) -> EstimationLimiter:
    """Combine the per-step, group and cluster limits of one estimate."""
    sizes = [(member.group.max_size, member.size) for member in (candidate, *similar)]
    return EstimationLimiter(
        (
            EstimationThreshold(bounds.nodes_per_step_max, bounds.step_duration_s_max),
            group_threshold(sizes),
            cluster_threshold(bounds.nodes_total_max, node_count),
        ),
        clock,
    )
