"""Scale-up suggestions."""

from msgspec.structs import replace

from springtide.base.taints import Taint
from springtide.engine.explain.changes import ChangeKind
from springtide.model.node import Node
from springtide.model.node_group import NodeGroup
from springtide.model.pod import Pod
from tests.support.builders.records import cards, group, node, pod
from tests.support.harness.explain import ExplainCluster

FULL = pod("holder", cpu=8, on="n1")


def scale_ups(pending: Pod, *groups: NodeGroup) -> tuple[list[str], list[tuple[str, str]]]:
    """Return the proposed scale-ups, and the rejected groups with their reasons."""
    cluster = ExplainCluster([node("n1", provider_id="old-1")], [FULL], groups=groups)
    explanation = cluster.explain(pending)
    proposed = [change.text for change in explanation.changes if change.kind is ChangeKind.ADD_NODE]
    rejected = [
        (verdict.group.group.name, verdict.rejection.text)
        for verdict in explanation.groups
        if verdict.rejection is not None
    ]
    return proposed, rejected


def template_node(name: str) -> Node:
    """Return the template node of a group."""
    return node(name, cards=cards(1))


def test_proposes_one_more_node_of_a_suitable_group() -> None:
    proposed, rejected = scale_ups(pod(cpu=2), group("old"))

    assert proposed == ["add 1 more node to group old (1 → 2)"]
    assert rejected == []


def test_group_at_max_size_is_rejected() -> None:
    proposed, rejected = scale_ups(pod(cpu=2), group("old", max_size=1))

    assert proposed == []
    assert rejected == [("old", "max node group size reached")]


def test_group_whose_template_does_not_fit_is_rejected_with_the_reason() -> None:
    proposed, rejected = scale_ups(pod(cpu=9), group("old"))

    assert proposed == []
    assert rejected == [("old", "Insufficient cpu")]


def test_group_without_a_template_is_rejected() -> None:
    _, rejected = scale_ups(pod(cpu=2), group("empty"))

    assert rejected == [
        ("empty", "no template: the group has no node and the input describes none")
    ]


def test_the_cheapest_group_comes_first_and_one_without_a_price_last() -> None:
    prices: tuple[float | None, ...] = (None, 9.0, 3.0)
    groups = [
        group(f"g{index}", template=template_node(f"t{index}"), price=price)
        for index, price in enumerate(prices)
    ]

    proposed, _ = scale_ups(pod(cpu=2), *groups)

    assert [text.split()[6] for text in proposed] == ["g2", "g1", "g0"]


def test_zero_or_max_group_gets_all_its_nodes() -> None:
    whole = replace(group("whole", max_size=4, template=template_node("t")), is_zero_or_max=True)

    proposed, _ = scale_ups(pod(cpu=2), whole)

    assert proposed == ["add all 4 nodes (zero-or-max scaling) to group whole (0 → 4)"]


def changes_of(pending: Pod, *groups: NodeGroup) -> list[tuple[str, str]]:
    """Return the changes, each with where the pod fits then."""
    cluster = ExplainCluster(
        [node("n1", provider_id="old-1", cards=cards(1, memory=1000))], groups=groups
    )
    explanation = cluster.explain(pending)
    cluster.state.snapshot.ledger.check()
    return [(change.text, change.node) for change in explanation.changes]


def test_suggests_reducing_the_request_to_fit_a_new_node() -> None:
    larger = group("larger", template=template_node("t"))

    changes = changes_of(pod(gpu=1, gpumem=30_000), larger)

    assert changes == [
        ("request nvidia.com/gpumem: 24576 instead of 30000", "a new node of larger"),
        ("request nvidia.com/gpumem: 1000 instead of 30000", "n1"),
    ]


def test_a_group_whose_nodes_are_tainted_needs_a_toleration() -> None:
    tainted = replace(template_node("t"), taints=(Taint(key="team"),))

    changes = changes_of(pod(gpu=1, gpumem=20_000), group("larger", template=tainted))

    assert changes[0] == ("tolerate the taint team:NoSchedule", "a new node of larger")


def test_group_at_max_size_is_not_used_for_suggestions() -> None:
    full = group("larger", template=template_node("t"), max_size=3, size=3)

    changes = changes_of(pod(gpu=1, gpumem=30_000), full)

    assert [node for _, node in changes] == ["n1"]
