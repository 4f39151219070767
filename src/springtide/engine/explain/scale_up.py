"""Suggests node groups in which one new node would fit the pod."""

from collections.abc import Callable, Iterator, Mapping, Sequence

import msgspec

from springtide.engine.explain.changes import ChangeKind, SuggestedChange
from springtide.engine.placement.classes import PodClass
from springtide.engine.placement.tables import ClassTables
from springtide.engine.scaleup.estimation_context import EstimationContext, prepare_estimates
from springtide.engine.scaleup.plan_types import SizedGroup
from springtide.engine.scaleup.quotas import QuotaAllowance
from springtide.engine.templates import launch
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.node_group import NodeGroup
from springtide.model.node_labels import KARPENTER_POOL
from springtide.model.overlay import Overlay
from springtide.model.rejection import Rejection

LIMIT = Rejection(rule="limit", reasons=("max node group size reached",), is_unresolvable=True)


class NewNodeResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result for one new node of a group; `rejection` is None if the pod fits.

    `context` is None if the group has no template, is closed, or a shared limit forbids the node.
    """

    group: SizedGroup
    rejection: Rejection | None
    context: EstimationContext | None = None

    @property
    def can_scale_up(self) -> bool:
        return self.context is not None and self.group.size < self.group.group.max_size


def evaluate_templates(
    classes: Sequence[PodClass], groups: Sequence[SizedGroup], tables: ClassTables, overlay: Overlay
) -> list[EstimationContext]:
    """Evaluate classes on a new node of each group. Many at once cost little more than one."""
    templates = [sized.template for sized in groups if isinstance(sized.template, NodeTemplate)]
    return prepare_estimates(templates, tables, overlay, classes)


def evaluate_groups(
    pod_class: PodClass,
    groups: Sequence[SizedGroup],
    templates: Sequence[EstimationContext],
    allowances: Mapping[str, QuotaAllowance],
) -> list[NewNodeResult]:
    """Return each group's result for one of the classes of `templates`."""
    contexts = {context.template.group.name: context for context in templates}
    results = []
    for sized in groups:
        context = contexts.get(sized.group.name)
        if context is None:
            assert isinstance(sized.template, Rejection)
            results.append(NewNodeResult(group=sized, rejection=sized.template))
            continue
        rejection, allowance = context.rejections[pod_class], allowances[sized.group.name]
        if sized.upcoming and rejection is None:
            results.append(NewNodeResult(group=sized, rejection=None, context=context))
        elif sized.blocked_by is not None:
            results.append(NewNodeResult(group=sized, rejection=rejection or sized.blocked_by))
        elif not allowance.count:
            results.append(NewNodeResult(group=sized, rejection=rejection or allowance.rejection))
        else:
            limit = LIMIT if sized.size >= sized.group.max_size else None
            results.append(
                NewNodeResult(group=sized, rejection=rejection or limit, context=context)
            )
    return results


def new_node_name(group: str) -> str:
    return f"a new node of {group}"


def add_template_nodes(results: Sequence[NewNodeResult]) -> dict[int, str]:
    """Add a node for each group that can scale up; return their display names by row."""
    return {
        result.context.add(result.context.template.node.name): new_node_name(
            result.group.group.name
        )
        for result in results
        if result.can_scale_up
        and result.context is not None
        and not (result.rejection and result.rejection.rule == launch.RULE)
    }


def suggest_scale_ups(
    results: Sequence[NewNodeResult], price_of: Callable[[NodeGroup], float | None]
) -> Iterator[SuggestedChange]:
    """Yield a scale-up for each group that fits the pod, cheapest first and unknown prices last."""
    # A higher limit is worth proposing only if no group helps within its own.
    helpful = [item.group for item in results if item.rejection is None]
    helpful = [sized for sized in helpful if sized.upcoming] or helpful
    groups = helpful or [item.group for item in results if item.rejection == LIMIT]
    if len(groups) > 1:
        groups.sort(key=lambda sized: ((price := price_of(sized.group)) is None, price or 0))
    return map(_add_node if helpful else higher_limit, groups)


def higher_limit(sized: SizedGroup, nodes: int = 1) -> SuggestedChange:
    """Return the change that lets a group add so many nodes."""
    group, after = sized.group, sized.size + nodes
    field = "the maximum size" if group.is_discovered else "maxSize"
    if isinstance(sized.template, NodeTemplate) and KARPENTER_POOL in sized.template.node.labels:
        # A NodePool has a maximum size only if it is static.
        field = "spec.replicas" if group.is_discovered else field
    return SuggestedChange(
        kind=ChangeKind.RAISE_MAX_SIZE,
        text=f"raise {field} of group {group.name} from {group.max_size} to {after}",
        subject=group.name,
        before=str(group.max_size),
        after=str(after),
        node=new_node_name(group.name),
    )


def _add_node(sized: SizedGroup) -> SuggestedChange:
    group = sized.group
    if sized.upcoming:
        names = sized.upcoming_names if sized.upcoming == 1 else ()
        node = f"node {names[0]}" if names else f"a node of group {group.name}"
        return SuggestedChange(
            kind=ChangeKind.ADD_NODE,
            text=f"wait for {node}, which is starting",
            subject=group.name,
            node=new_node_name(group.name),
        )
    count = group.max_size - sized.size if group.is_zero_or_max else 1
    after = sized.size + count
    nodes = "1 more node" if count == 1 else f"all {count} nodes (zero-or-max scaling)"
    return SuggestedChange(
        kind=ChangeKind.ADD_NODE,
        text=f"add {nodes} to group {group.name} ({sized.size} → {after})",
        subject=group.name,
        before=str(sized.size),
        after=str(after),
        node=new_node_name(group.name),
        size=float(count),
    )
