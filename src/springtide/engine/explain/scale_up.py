"""Which node group would take the pod on one more node, and why the others would not."""

import math
from collections.abc import Iterator, Sequence

import msgspec

from springtide.base.clock import Clock
from springtide.engine.explain.changes import ChangeKind, SuggestedChange
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scaleup.batches import PodBatch
from springtide.engine.scaleup.estimation_context import EstimationContext, prepare_estimates
from springtide.engine.scaleup.estimator import estimate
from springtide.engine.scaleup.limits import EstimationLimiter, EstimationThreshold
from springtide.engine.scaleup.plan_types import SizedGroup
from springtide.engine.scaleup.quotas import build_tracker, shared_quotas
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection

LIMIT = Rejection(rule="limit", reasons=("max node group size reached",), is_unresolvable=True)


class NewNodeResult(msgspec.Struct, frozen=True, kw_only=True):
    """What one more node of a group says: a refusal, or None if it takes the pod.

    `start` stands for such a node, None where nobody knows what it would be or a shared limit
    forbids it.
    """

    group: SizedGroup
    refusal: Rejection | None
    start: EstimationContext | None = None

    @property
    def may_grow(self) -> bool:
        """Return whether one more node can be had."""
        return self.start is not None and self.group.size < self.group.group.max_size


def evaluate_groups(
    pod: Pod,
    pod_class: PodClass,
    groups: Sequence[SizedGroup],
    *,
    tables: ClassTables,
    overlay: Overlay,
    clock: Clock,
) -> list[NewNodeResult]:
    """Return what every group says to a pod that fits no node that is there."""
    templates = [each.template for each in groups if isinstance(each.template, NodeTemplate)]
    starts = {
        start.template.group.name: start
        for start in prepare_estimates(templates, tables, overlay, [pod_class])
    }
    batch = PodBatch(pod_class, (pod,))
    tracker = build_tracker(overlay.ledger, shared_quotas(each.group for each in groups))
    answers = []
    for each in groups:
        start = starts.get(each.group.name)
        if start is None:
            assert isinstance(each.template, Rejection)
            answers.append(NewNodeResult(group=each, refusal=each.template))
        elif not (allowance := tracker.allowed(start.template, 1)).count:
            reason = start.verdicts[pod_class] or allowance.refusal
            answers.append(NewNodeResult(group=each, refusal=reason))
        else:
            refusal = _rejection(each, start, batch, overlay=overlay, clock=clock)
            answers.append(NewNodeResult(group=each, refusal=refusal, start=start))
    return answers


def _rejection(
    item: SizedGroup, start: EstimationContext, batch: PodBatch, *, overlay: Overlay, clock: Clock
) -> Rejection | None:
    refusal = start.verdicts[batch.pod_class]
    if refusal is not None:
        return refusal
    with overlay.trial():
        found = estimate([batch], start, EstimationLimiter([EstimationThreshold(nodes=1)], clock))
    if not found.placed:
        return Rejection(rule="limit", reasons=("one node is not enough",))
    return LIMIT if item.size >= item.group.max_size else None


def new_node_name(group: str) -> str:
    """Return what a node that a group does not have yet is called."""
    return f"a new node of {group}"


def add_template_nodes(answers: Sequence[NewNodeResult]) -> dict[int, str]:
    """Add one more node of every group that may grow to the overlay; return their rows with names."""
    return {
        each.start.add(each.start.template.node.name): new_node_name(each.group.group.name)
        for each in answers
        if each.may_grow and each.start is not None
    }


def suggest_scale_ups(answers: Sequence[NewNodeResult]) -> Iterator[SuggestedChange]:
    """Yield a change for every group of which one more node takes the pod, the cheapest first."""
    for answer in sorted(answers, key=_price):
        if answer.refusal is None:
            yield _addition(answer.group)
    # A higher limit is worth proposing only if no group helps within its own.
    if all(each.refusal is not None for each in answers):
        full = (each for each in sorted(answers, key=_price) if each.refusal == LIMIT)
        yield from (_higher_limit(each.group) for each in full)


def _higher_limit(item: SizedGroup) -> SuggestedChange:
    group, after = item.group, item.size + 1
    return SuggestedChange(
        kind=ChangeKind.RAISE_MAX_SIZE,
        text=f"raise maxSize of group {group.name} from {group.max_size} to {after}",
        subject=group.name,
        before=str(group.max_size),
        after=str(after),
        node=new_node_name(group.name),
    )


def _price(answer: NewNodeResult) -> float:
    """Return what a node of the group costs; those without a price come last."""
    price = answer.group.group.price
    return math.inf if price is None else price


def _addition(item: SizedGroup) -> SuggestedChange:
    group = item.group
    count = group.max_size - item.size if group.is_zero_or_max else 1
    after = item.size + count
    what = "1 more node" if count == 1 else f"all {count} nodes, as it has none or all of them,"
    return SuggestedChange(
        kind=ChangeKind.ADD_NODE,
        text=f"add {what} to group {group.name} ({item.size} → {after})",
        subject=group.name,
        before=str(item.size),
        after=str(after),
        node=new_node_name(group.name),
        size=float(count),
    )
