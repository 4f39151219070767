"""Bin-packing estimate of how many new nodes of one template a set of pods needs.

As in Cluster Autoscaler, batches are placed largest first: on the nodes added so far, starting
after the last match, then on further new nodes. If a batch does not fit an empty node, that node
stays empty and no other is added for it.

With the fast path, the most expensive batch is placed last, on a single node, and its node count is
extrapolated.
"""

from collections.abc import Sequence

import msgspec

from springtide.base.resource_names import CPU, MEMORY
from springtide.base.selectors import MalformedSelectorError, compile_selector
from springtide.engine.placement.classes import PodClass
from springtide.engine.scaleup.batch_packer import BatchPacker
from springtide.engine.scaleup.batch_rules import BatchRules
from springtide.engine.scaleup.batches import PodBatch, sort_by_size
from springtide.engine.scaleup.estimation_context import DeviceTotals, EstimationContext
from springtide.engine.scaleup.limits import EstimationLimiter
from springtide.engine.scaleup.sequential_packer import SequentialPacker, reads_node_names
from springtide.model.node import HOSTNAME_LABEL
from springtide.model.pod import Pod
from springtide.model.pod_affinity import AffinityTerm
from springtide.model.resources import Amounts, amounts


class NewNode(msgspec.Struct, frozen=True):
    """A node and its pods, in placement order."""

    name: str
    pods: tuple[Pod, ...]


class NodeEstimate(msgspec.Struct, frozen=True, kw_only=True):
    """The non-empty new nodes, the placed pods in order, and the pods left over.

    `on_existing` has existing nodes that received pods because new nodes relaxed a topology spread
    constraint. `is_limited` means that pods are left over because of the limiter.
    `claimed_devices` counts the DRA accelerators that the pods get.
    """

    nodes: tuple[NewNode, ...]
    placed: tuple[Pod, ...]
    unplaced: tuple[Pod, ...]
    on_existing: tuple[NewNode, ...] = ()
    devices: tuple[DeviceTotals, ...] = ()
    is_limited: bool = False
    claimed_devices: int = 0

    @property
    def node_count(self) -> int:
        return len(self.nodes)


def estimate(
    batches: Sequence[PodBatch],
    context: EstimationContext,
    limiter: EstimationLimiter,
    *,
    fastpath: bool = False,
    rules: BatchRules | None = None,
) -> NodeEstimate:
    """Estimate how many copies of the template node the batches need.

    The estimates of several templates may share the `rules` of these batches and more.
    """
    limiter.reset()
    order = sort_by_size(batches, amounts(context.template.node.allocatable))
    fast: PodBatch | None = None
    is_quota_limited = context.tables.may_exceed_quota(
        (batch.pod_class, len(batch.pods)) for batch in batches
    )
    if fastpath and not is_quota_limited:
        fast = best_for_fastpath(order, amounts(context.template.node.capacity))
        if fast is not None:
            order = [batch for batch in order if batch is not fast] + [fast]
    rules = rules or BatchRules(batches, context.tables)
    is_sequential = is_quota_limited or rules.need_filters(batches, context)
    packer = SequentialPacker(context) if is_sequential else BatchPacker(context, rules)
    is_within_limit = True
    for batch in order:
        rest = packer.place_on_added(batch)
        if not rest or not is_within_limit:
            continue
        if batch is fast and not reads_node_names(batch.pod_class):
            is_within_limit = packer.place_extrapolated(batch, rest, limiter)
        else:
            is_within_limit = packer.place_on_new(batch, rest, limiter)
    return _build_estimate(batches, packer, is_limited=not is_within_limit)


def distinguishes_nodes(pod_class: PodClass) -> bool:
    """Return whether node names or other pods make template copies differ for the class."""
    return reads_node_names(pod_class) or pod_class.info.has_pod_constraints


def _build_estimate(
    batches: Sequence[PodBatch], packer: BatchPacker | SequentialPacker, *, is_limited: bool
) -> NodeEstimate:
    unplaced = packer.placed.unplaced(batches)
    by_node = packer.placed.by_node()
    return NodeEstimate(
        nodes=tuple(NewNode(packer.name(node), pods) for node, pods in by_node if node >= 0),
        placed=packer.placed.pods(),
        unplaced=unplaced,
        on_existing=tuple(NewNode(packer.name(node), pods) for node, pods in by_node if node < 0),
        devices=packer.device_totals(),
        is_limited=is_limited and bool(unplaced),
        claimed_devices=len(packer.claimed) if isinstance(packer, SequentialPacker) else 0,
    )


def best_for_fastpath(batches: Sequence[PodBatch], capacity: Amounts) -> PodBatch | None:
    """Return the eligible batch that saves the most placements; the last one wins ties."""
    best: PodBatch | None = None
    saved_max = -1
    for batch in batches:
        if _can_extrapolate(batch):
            saved = _placements_saved(batch, capacity)
            if saved >= saved_max:
                best, saved_max = batch, saved
    return best


def _can_extrapolate(batch: PodBatch) -> bool:
    """Return whether one node is representative, because no constraint spans nodes."""
    constraints = batch.first.spec.neighbours
    is_per_node = all(term.topology_key == HOSTNAME_LABEL for term in constraints.anti_affinity)
    return not constraints.spread and is_per_node


def _placements_saved(batch: PodBatch, capacity: Amounts) -> int:
    count = len(batch.pods)
    requests = amounts(batch.first.spec.containers[0].requests)
    nodes = max(
        count if _has_self_anti_affinity(batch.first) else 0,
        *(
            -(-count * requests.get(name, 0) // capacity[name]) if capacity.get(name) else 0
            for name in (CPU, MEMORY)
        ),
    )
    return count - count // nodes if nodes else 0


def _has_self_anti_affinity(pod: Pod) -> bool:
    return any(
        term.topology_key == HOSTNAME_LABEL and _matches(term, pod)
        for term in pod.spec.neighbours.anti_affinity
    )


def _matches(term: AffinityTerm, pod: Pod) -> bool:
    try:
        return compile_selector(term.selector).matches(pod.labels)
    except MalformedSelectorError:
        return False
