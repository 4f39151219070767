"""Helpers for testing one scale-up decision."""

from collections.abc import Sequence
from typing import Any

from msgspec.structs import replace

from springtide.engine.placement.classes import PodClassifier
from springtide.engine.scaleup.batches import batch_pods
from springtide.engine.scaleup.decision import GroupSize, ScaleUpDecision, decide
from springtide.engine.scaleup.estimation_context import prepare_estimate
from springtide.engine.scaleup.estimator import NodeEstimate, estimate
from springtide.engine.scaleup.expander import Expander, ExpansionOption, OptionVerdict
from springtide.engine.scaleup.inputs import (
    CandidateGroup,
    ScaleUpInput,
    ScaleUpLimits,
    ScaleUpOptions,
    build_limiter,
)
from springtide.engine.scaleup.plan_types import SizedGroup
from springtide.engine.scaleup.quotas import CapacityQuota, build_tracker
from springtide.engine.scaleup.similarity import GroupSimilarity
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.ledger import Ledger
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
from springtide.model.overlay import Overlay
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection
from tests.support.harness.estimator import FAMILIES, ManualClock, tables_of, template

BALANCING = ScaleUpOptions(similarity=GroupSimilarity(ignored_labels=frozenset({"pool"})))


class NamedGroupExpander:
    """Keeps the option of one group."""

    name = "only"

    def __init__(self, group_name: str) -> None:
        self._group_name = group_name

    def evaluate(self, options: Sequence[ExpansionOption]) -> list[OptionVerdict]:
        return [
            OptionVerdict(option, option.group.name == self._group_name, "named")
            for option in options
        ]


def candidate(
    name: str,
    base: Node | Rejection,
    *,
    size: int = 1,
    min_size: int = 0,
    max_size: int = 10,
    is_zero_or_max: bool = False,
    blocked_by: Rejection | None = None,
) -> CandidateGroup:
    """Return a group with a template of this node, or why there is none."""
    group = NodeGroup(
        name=name, min_size=min_size, max_size=max_size, is_zero_or_max=is_zero_or_max
    )
    node_template: NodeTemplate | Rejection = (
        base if isinstance(base, Rejection) else template(base)
    )
    if isinstance(node_template, NodeTemplate):
        named = replace(
            node_template.node,
            name=f"template-{name}",
            labels={**node_template.node.labels, "pool": name},
        )
        node_template = replace(node_template, group=group, node=named)
    return CandidateGroup(group=group, size=size, template=node_template, blocked_by=blocked_by)


def run_decision(
    candidates: Sequence[CandidateGroup],
    pending: Sequence[Pod],
    *,
    existing: Sequence[Node] = (),
    choose: str = "",
    bounds: ScaleUpLimits | None = None,
    **option_args: Any,
) -> ScaleUpDecision:
    """Return the decision. `choose` names the winning group; the default is the first."""
    options, limits = ScaleUpOptions(**option_args), bounds or ScaleUpLimits()
    ledger = Ledger()
    for index, existing_node in enumerate(existing):
        ledger.add_node(existing_node, name=f"n{index}")
    overlay = Overlay(ledger)
    batches = batch_pods(pending, PodClassifier(FAMILIES))
    tables = tables_of(ledger)
    contexts = {
        entry.group.name: prepare_estimate(
            entry.template, tables, overlay, [batch.pod_class for batch in batches]
        )
        for entry in candidates
        if isinstance(entry.template, NodeTemplate)
    }
    evaluated = [
        replace(entry, rejections=contexts[entry.group.name].rejections)
        if entry.group.name in contexts
        else entry
        for entry in candidates
    ]

    def estimator(
        group: CandidateGroup, helped: Sequence[Any], similar: Sequence[CandidateGroup]
    ) -> NodeEstimate:
        limiter = build_limiter(
            group, similar, bounds=limits, node_count=len(existing), clock=ManualClock()
        )
        with overlay.trial():
            return estimate(helped, contexts[group.group.name], limiter)

    chain: list[Expander] = [NamedGroupExpander(choose)] if choose else []
    scale_up_input = ScaleUpInput(
        candidates=evaluated,
        pending=batches,
        tracker=build_tracker(ledger, limits.quotas),
        node_count=len(existing),
        estimator=estimator,
        bounds=limits,
        options=options,
    )
    return decide(scale_up_input, chain)


def sizes(decision: ScaleUpDecision) -> dict[str, int]:
    """Return the new size of each scaled-up group."""
    return {scale_up.name: scale_up.size_after for scale_up in decision.scale_ups}


def names(pods: Sequence[Pod]) -> list[str]:
    return [pod.name for pod in pods]


def counts(decision: ScaleUpDecision) -> list[tuple[str, int]]:
    """Return the options as groups with the nodes that they would add."""
    return [(option.group.name, option.node_count) for option in decision.options]


def quota(**limits: int) -> ScaleUpLimits:
    """Return bounds with one quota of the whole cluster."""
    return ScaleUpLimits(quotas=(CapacityQuota(limits=tuple(limits.items())),))


def sized(
    name: str,
    base: NodeTemplate | Rejection,
    *,
    size: int = 0,
    max_size: int = 10,
    min_size: int = 0,
    is_zero_or_max: bool = False,
) -> SizedGroup:
    group = NodeGroup(
        name=name, max_size=max_size, min_size=min_size, is_zero_or_max=is_zero_or_max
    )
    if isinstance(base, NodeTemplate):
        named = replace(base.node, name=f"template-node-for-{name}")
        base = replace(base, group=group, node=named)
    return SizedGroup(group=group, size=size, template=base)


def group_sizes(*sizes: tuple[int, int]) -> list[GroupSize]:
    return [
        GroupSize(name=f"ng{index}", size=size, max_size=maximum)
        for index, (size, maximum) in enumerate(sizes, start=1)
    ]
