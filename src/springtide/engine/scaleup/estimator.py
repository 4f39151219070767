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
    """A node and its pods, in placement order."""

    name: str
    pods: tuple[Pod, ...]


class NodeEstimate(msgspec.Struct, frozen=True, kw_only=True):
    """The non-empty new nodes, the placed pods in order, and the pods left over.

    `elsewhere` has existing nodes that received pods because new nodes relaxed a topology spread
    constraint. `is_limited` means that pods are left over because of the limiter.
    """

    nodes: tuple[NewNode, ...]
    placed: tuple[Pod, ...]
    left: tuple[Pod, ...]
    elsewhere: tuple[NewNode, ...] = ()
    devices: tuple[DeviceTotals, ...] = ()
    is_limited: bool = False

    @property
    def node_count(self) -> int:
        return len(self.nodes)


def estimate(
    items: Sequence[PodBatch],
    start: EstimationContext,
    limiter: EstimationLimiter,
    *,
    fastpath: bool = False,
) -> NodeEstimate:
    """Estimate how many copies of the template node the batches need."""
    limiter.reset()
    order = sort_by_size(items, amounts(start.template.node.allocatable))
    fast: PodBatch | None = None
    is_bound = start.tables.quotas_bind((batch.pod_class, len(batch.pods)) for batch in items)
    if fastpath and not is_bound:
        fast = best_for_fastpath(order, amounts(start.template.node.capacity))
        if fast is not None:
            order = [batch for batch in order if batch is not fast] + [fast]
    storage = start.tables.framework.storage
    is_sequential = is_bound or any(
        distinguishes_nodes(batch.pod_class)
        or has_exclusive_volumes(batch.pod_class, storage)
        or start.tables.claims_devices(batch.pod_class)
        for batch in items
    )
    packer: BatchPacker | SequentialPacker = (
        SequentialPacker(start) if is_sequential else BatchPacker(start)
    )
    is_open = True
    for batch in order:
        rest = packer.onto_added(batch)
        if not rest or not is_open:
            continue
        if batch is fast and not reads_node_names(batch.pod_class):
            is_open = packer.onto_counted(batch, rest, limiter)
        else:
            is_open = packer.onto_new(batch, rest, limiter)
    return _build_estimate(items, packer, is_limited=not is_open)


def distinguishes_nodes(pod_class: PodClass) -> bool:
    """Return whether node names or other pods make template copies differ for the class."""
    return reads_node_names(pod_class) or pod_class.framework.reads_others


def reads_node_names(pod_class: PodClass) -> bool:
    """Return whether the class depends on node names, which rules out extrapolation."""
    ask = pod_class.framework
    terms = ask.spec.required_node_terms or ()
    return (
        bool(ask.node_name)
        or any(key == HOSTNAME_LABEL for key, _ in ask.spec.node_selector)
        or any(term.fields for term in terms)
        or any(part.key == HOSTNAME_LABEL for term in terms for part in term.expressions)
    )


def has_exclusive_volumes(pod_class: PodClass, storage: StorageObjects | None) -> bool:
    """Return whether pods of the class can conflict over a shared disk or claim."""
    claims = storage.claims if storage is not None else {}
    return bool(restricted_disks(pod_class.disks)) or any(
        READ_WRITE_ONCE_POD in claims[key].access_modes for key in pod_class.claims if key in claims
    )


def _build_estimate(
    items: Sequence[PodBatch], packer: BatchPacker | SequentialPacker, *, is_limited: bool
) -> NodeEstimate:
    left = packer.placed.left(items)
    by_node = packer.placed.by_node()
    return NodeEstimate(
        nodes=tuple(NewNode(packer.name(node), pods) for node, pods in by_node if node >= 0),
        placed=packer.placed.pods(),
        left=left,
        elsewhere=tuple(NewNode(packer.name(node), pods) for node, pods in by_node if node < 0),
        devices=packer.device_totals(),
        is_limited=is_limited and bool(left),
    )


def best_for_fastpath(items: Sequence[PodBatch], capacity: Amounts) -> PodBatch | None:
    """Return the eligible batch that saves the most placements; the last one wins ties."""
    best: PodBatch | None = None
    most = -1
    for batch in items:
        if _can_extrapolate(batch):
            saved = _placements_saved(batch, capacity)
            if saved >= most:
                best, most = batch, saved
    return best


def _can_extrapolate(batch: PodBatch) -> bool:
    """Return whether one node is representative, because no constraint spans nodes."""
    constraints = batch.first.spec.neighbours
    is_apart = all(term.topology_key == HOSTNAME_LABEL for term in constraints.anti_affinity)
    return not constraints.spread and is_apart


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
    return any(
        term.topology_key == HOSTNAME_LABEL and _matches(term, pod)
        for term in pod.spec.neighbours.anti_affinity
    )


def _matches(term: AffinityTerm, pod: Pod) -> bool:
    try:
        return compile_selector(term.selector).matches(pod.labels)
    except MalformedSelectorError:
        return False
