"""Hypothesis strategies for planner inputs."""

from collections.abc import Sequence

from hypothesis import strategies as st
from msgspec.structs import replace

from springtide.engine.scaleup.inputs import ScaleUpOptions
from springtide.engine.scaleup.plan_types import SizedGroup
from springtide.engine.scaleup.similarity import GroupSimilarity
from springtide.engine.templates.builder import NodeTemplate
from springtide.model.ledger import Ledger
from springtide.model.node_group import NodeGroup
from springtide.model.pod import Pod
from springtide.model.rejection import Rejection
from tests.support.builders.ledgers import NODES, holdings, inventories_of
from tests.support.builders.records import card, cards, mig_card, node, pod, term
from tests.support.harness.estimator import template

TEMPLATES: Sequence[NodeTemplate | Rejection] = (
    template(node(cpu=2)),
    template(node(cpu=16, labels={"pool": "big"}), pods=[pod("agent", cpu="500m", ports=[81])]),
    template(node(cpu=8), devices=cards(2)),
    template(node(cpu=8), devices=[card(memory=50000)]),
    template(node(cpu=8, pods=5), devices=[mig_card(), mig_card("GPU-1")]),
    Rejection(rule="template", reasons=("no template: nobody knows",), is_unresolvable=True),
)
PODS: st.SearchStrategy[Pod] = st.builds(
    pod,
    cpu=st.sampled_from(["0", "300m", "1", "5"]),
    gpu=st.sampled_from([0, 0, 1, 2]),
    gpumem=st.sampled_from([1000, 9000, 20000, 40000]),
    gpucores=st.sampled_from([0, 60]),
    ports=st.sampled_from([(), (), (80,), (81,)]),
    selector=st.sampled_from([{}, {}, {}, {"pool": "big"}]),
    terms=st.sampled_from([None, None, (term("kubernetes.io/hostname", "NotIn", "nobody"),)]),
    priority=st.sampled_from([0, 0, 5]),
)


@st.composite
def ledgers(draw: st.DrawFn) -> Ledger:
    """Draw a cluster of a few nodes that are in use."""
    ledger = Ledger()
    kinds = draw(st.lists(st.integers(0, len(NODES) - 1), max_size=5))
    for index, kind in enumerate(kinds):
        row = ledger.add_node(NODES[kind], inventories_of(kind), name=f"old-{index}")
        holding = draw(holdings(row, kind))
        if holding.uid not in ledger.holdings:
            ledger.hold(holding)
    return ledger


@st.composite
def groups(draw: st.DrawFn) -> list[SizedGroup]:
    """Draw groups with room for a few nodes."""
    sized_groups = []
    for index, base in enumerate(draw(st.lists(st.sampled_from(TEMPLATES), max_size=4))):
        group = NodeGroup(
            name=f"g{index}",
            min_size=draw(st.integers(0, 3)),
            max_size=draw(st.integers(3, 5)),
            is_zero_or_max=draw(st.sampled_from([False, False, False, True])),
        )
        group_template = base
        if isinstance(group_template, NodeTemplate):
            group_template = replace(
                group_template,
                group=group,
                node=replace(group_template.node, name=f"template-{group.name}"),
            )
        size = draw(st.integers(0, group.max_size))
        sized_groups.append(SizedGroup(group=group, size=size, template=group_template))
    return sized_groups


SCALE_UP_OPTIONS = st.builds(
    ScaleUpOptions,
    similarity=st.sampled_from([None, GroupSimilarity(free_difference_max=0.4)]),
    raises_to_minimum=st.booleans(),
)
