"""How many new nodes of one template these pods need, and which pods go on each.

Cluster Autoscaler's binpacking estimator: batches by size, each first onto the nodes that this
estimate has added already (searching on from the last match), then onto further new nodes, of which
only the last is filled. A batch that does not fit an empty node ends with that node left empty;
an empty node that did not help is not followed by another.
"""

from collections.abc import Sequence

import msgspec

from springtide.base.resource_names import CPU, MEMORY
from springtide.base.selectors import MalformedSelectorError, compile_selector
from springtide.engine.placement.classes import PodClass
from springtide.engine.scaleup.batch_packer import BatchPacker
from springtide.engine.scaleup.batches import PodBatch, sort_by_size
from springtide.engine.scaleup.estimation_context import DeviceTotals, EstimationContext
from springtide.engine.scaleup.limits import EstimationLimiter
from springtide.engine.scaleup.sequential_packer import SequentialPacker
from springtide.engine.scheduler.framework.volume_restrictions import restricted_disks
from springtide.model.node import HOSTNAME_LABEL
from springtide.model.pod import Pod
from springtide.model.pod_affinity import AffinityTerm
from springtide.model.resources import Amounts, amounts
from springtide.model.storage import READ_WRITE_ONCE_POD, StorageObjects


class NewNode(msgspec.Struct, frozen=True):
    """One node that the estimate adds, with the pods placed on it in order."""

    name: str
    pods: tuple[Pod, ...]


class NodeEstimate(msgspec.Struct, frozen=True, kw_only=True):
    """The answer: new nodes that got a pod, all pods placed in order, and those left over.

    `elsewhere` are nodes that were there before and took pods for which new ones made room by
    spreading. `is_limited` says that pods were left over because no further node was permitted.
    """

    nodes: tuple[NewNode, ...]
    placed: tuple[Pod, ...]
    left: tuple[Pod, ...]
    elsewhere: tuple[NewNode, ...] = ()
    devices: tuple[DeviceTotals, ...] = ()
    is_limited: bool = False

    @property
    def node_count(self) -> int:
        """Return how many nodes are needed."""
        return len(self.nodes)


def estimate(
    items: Sequence[PodBatch],
    start: EstimationContext,
    limiter: EstimationLimiter,
    *,
    fastpath: bool = False,
) -> NodeEstimate:
    """Return how many copies of the start node the batches need."""
    limiter.reset()
    order = sort_by_size(items, amounts(start.template.node.allocatable))
    fast: PodBatch | None = None
    is_bound = start.tables.quotas_bind((batch.pod_class, len(batch.pods)) for batch in items)
    if fastpath and not is_bound:
        fast = best_for_fastpath(order, amounts(start.template.node.capacity))
        if fast is not None:
            order = [batch for batch in order if batch is not fast] + [fast]
    storage = start.tables.framework.storage
    apart = is_bound or any(
        distinguishes_nodes(batch.pod_class)
        or has_exclusive_volumes(batch.pod_class, storage)
        or start.tables.claims_devices(batch.pod_class)
        for batch in items
    )
    placer: BatchPacker | SequentialPacker = (
        SequentialPacker(start) if apart else BatchPacker(start)
    )
    is_open = True
    for batch in order:
        rest = placer.onto_added(batch)
        if not rest or not is_open:
            continue
        if batch is fast and not reads_node_names(batch.pod_class):
            is_open = placer.onto_counted(batch, rest, limiter)
        else:
            is_open = placer.onto_new(batch, rest, limiter)
    return _build_estimate(items, placer, is_limited=not is_open)


def distinguishes_nodes(pod_class: PodClass) -> bool:
    """Return whether the class can tell two copies of one template apart, by names or by pods."""
    return reads_node_names(pod_class) or pod_class.framework.reads_others


def reads_node_names(pod_class: PodClass) -> bool:
    """Return whether the class reads the names of nodes: equal nodes cannot merely be counted."""
    ask = pod_class.framework
    terms = ask.spec.required_node_terms or ()
    return (
        bool(ask.node_name)
        or any(key == HOSTNAME_LABEL for key, _ in ask.spec.node_selector)
        or any(term.fields for term in terms)
        or any(part.key == HOSTNAME_LABEL for term in terms for part in term.expressions)
    )


def has_exclusive_volumes(pod_class: PodClass, storage: StorageObjects | None) -> bool:
    """Return whether pods of the class may shut each other out by a disk or claim that they share."""
    claims = storage.claims if storage is not None else {}
    return bool(restricted_disks(pod_class.disks)) or any(
        READ_WRITE_ONCE_POD in claims[key].access_modes for key in pod_class.claims if key in claims
    )


def _build_estimate(
    items: Sequence[PodBatch], placer: BatchPacker | SequentialPacker, *, is_limited: bool
) -> NodeEstimate:
    left = placer.placed.left(items)
    by_node = placer.placed.by_node()
    return NodeEstimate(
        nodes=tuple(NewNode(placer.name(node), pods) for node, pods in by_node if node >= 0),
        placed=placer.placed.pods(),
        left=left,
        elsewhere=tuple(NewNode(placer.name(node), pods) for node, pods in by_node if node < 0),
        devices=placer.device_totals(),
        is_limited=is_limited and bool(left),
    )


def best_for_fastpath(items: Sequence[PodBatch], capacity: Amounts) -> PodBatch | None:
    """Return the batch that saves most placements, the later of equals; None if none may."""
    best: PodBatch | None = None
    most = -1
    for batch in items:
        if _can_extrapolate(batch):
            saved = _placements_saved(batch, capacity)
            if saved >= most:
                best, most = batch, saved
    return best


def _can_extrapolate(batch: PodBatch) -> bool:
    """Return whether one new node shows how many of the pods go on each: no domain is shared."""
    asked = batch.first.spec.neighbours
    is_apart = all(term.topology_key == HOSTNAME_LABEL for term in asked.anti_affinity)
    return not asked.spread and is_apart


def _placements_saved(batch: PodBatch, capacity: Amounts) -> int:
    count = len(batch.pods)
    wanted = amounts(batch.first.spec.containers[0].requests)
    nodes = max(
        count if _has_self_anti_affinity(batch.first) else 0,
        *(
            -(-count * wanted.get(name, 0) // capacity[name]) if capacity.get(name) else 0
            for name in (CPU, MEMORY)
        ),
    )
    return count - count // nodes if nodes else 0


def _has_self_anti_affinity(pod: Pod) -> bool:
    """Return whether the pod keeps its like away from its node."""
    return any(
        term.topology_key == HOSTNAME_LABEL and _matches(term, pod)
        for term in pod.spec.neighbours.anti_affinity
    )


def _matches(term: AffinityTerm, pod: Pod) -> bool:
    try:
        return compile_selector(term.selector).matches(pod.labels)
    except MalformedSelectorError:
        return False
