"""Helpers for testing one scale-up decision."""

from collections.abc import Sequence
from typing import Any

from msgspec.structs import replace

from springtide.engine.placement.classes import PodClassifier
from springtide.engine.scaleup.batches import batch_pods
from springtide.engine.scaleup.decision import ScaleUpDecision, decide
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

    def __init__(self, wanted: str) -> None:
        self._wanted = wanted

    def judge(self, options: Sequence[ExpansionOption]) -> list[OptionVerdict]:
        return [OptionVerdict(each, each.group.name == self._wanted, "named") for each in options]


def candidate(
    name: str,
    of: Node | Rejection,
    *,
    size: int = 1,
    min_size: int = 0,
    max_size: int = 10,
    is_zero_or_max: bool = False,
    closed: Rejection | None = None,
) -> CandidateGroup:
    """Return a group with a template of this node, or why there is none."""
    made = NodeGroup(name=name, min_size=min_size, max_size=max_size, is_zero_or_max=is_zero_or_max)
    known: NodeTemplate | Rejection = of if isinstance(of, Rejection) else template(of)
    if isinstance(known, NodeTemplate):
        named = replace(
            known.node, name=f"template-{name}", labels={**known.node.labels, "pool": name}
        )
        known = replace(known, group=made, node=named)
    return CandidateGroup(group=made, size=size, template=known, closed=closed)


def run_decision(
    candidates: Sequence[CandidateGroup],
    pending: Sequence[Pod],
    *,
    existing: Sequence[Node] = (),
    choose: str = "",
    bounds: ScaleUpLimits | None = None,
    **manner: Any,
) -> ScaleUpDecision:
    """Return the decision. `choose` names the winning group; the default is the first."""
    how, limits = ScaleUpOptions(**manner), bounds or ScaleUpLimits()
    ledger = Ledger()
    for index, each in enumerate(existing):
        ledger.add_node(each, name=f"n{index}")
    overlay = Overlay(ledger)
    waiting = batch_pods(pending, PodClassifier(FAMILIES))
    tables = tables_of(ledger)
    starts = {
        each.group.name: prepare_estimate(
            each.template, tables, overlay, [batch.pod_class for batch in waiting]
        )
        for each in candidates
        if isinstance(each.template, NodeTemplate)
    }
    asked = [
        replace(each, verdicts=starts[each.group.name].verdicts)
        if each.group.name in starts
        else each
        for each in candidates
    ]

    def estimator(
        of: CandidateGroup, helped: Sequence[Any], similar: Sequence[CandidateGroup]
    ) -> NodeEstimate:
        bounded = build_limiter(
            of, similar, bounds=limits, node_count=len(existing), clock=ManualClock()
        )
        with overlay.trial():
            return estimate(helped, starts[of.group.name], bounded)

    chain: list[Expander] = [NamedGroupExpander(choose)] if choose else []
    scene = ScaleUpInput(
        candidates=asked,
        waiting=waiting,
        tracker=build_tracker(ledger, limits.quotas),
        node_count=len(existing),
        estimator=estimator,
        bounds=limits,
        manner=how,
    )
    return decide(scene, chain)


def sizes(decision: ScaleUpDecision) -> dict[str, int]:
    """Return the new size of each scaled-up group."""
    return {growth.name: growth.size_after for growth in decision.growths}


def names(pods: Sequence[Pod]) -> list[str]:
    return [each.name for each in pods]


def counts(decision: ScaleUpDecision) -> list[tuple[str, int]]:
    """Return the options as groups with the nodes that they would add."""
    return [(option.group.name, option.node_count) for option in decision.options]


def quota(**limits: int) -> ScaleUpLimits:
    """Return bounds with one quota of the whole cluster."""
    return ScaleUpLimits(quotas=(CapacityQuota(limits=tuple(limits.items())),))


def sized(
    name: str,
    of: NodeTemplate | Rejection,
    *,
    size: int = 0,
    max_size: int = 10,
    min_size: int = 0,
    is_zero_or_max: bool = False,
) -> SizedGroup:
    asked = NodeGroup(
        name=name, max_size=max_size, min_size=min_size, is_zero_or_max=is_zero_or_max
    )
    if isinstance(of, NodeTemplate):
        named = replace(of.node, name=f"template-node-for-{name}")
        of = replace(of, group=asked, node=named)
    return SizedGroup(group=asked, size=size, template=of)
