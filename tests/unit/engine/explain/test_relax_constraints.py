"""Suggestions to relax a scheduling constraint."""

from msgspec.structs import replace

from springtide.base.selectors import NodeSelectorRequirement, NodeSelectorTerm
from springtide.engine.explain.changes import ChangeKind, SuggestedChange
from springtide.model.node import Node
from springtide.model.pod import Pod
from tests.support.builders.records import (
    affinity_to,
    anti_affinity_to,
    card,
    node,
    pod,
    spread,
    term,
)
from tests.support.harness.explain import ExplainCluster


def changes(pending: Pod, *nodes: Node, placed: tuple[Pod, ...] = ()) -> list[SuggestedChange]:
    """Return the changes that would help."""
    return list(ExplainCluster(nodes, placed, pending=[pending]).explain(pending).changes)


def test_a_label_that_no_node_has_is_dropped_from_the_node_selector() -> None:
    pending = pod(selector={"zone": "a", "disk": "fast"})

    suggestions = changes(pending, node("n1", labels={"zone": "a"}))

    assert [change.text for change in suggestions] == ["drop disk=fast from the node selector"]
    assert suggestions[0].node == "n1"


def test_two_labels_that_are_both_missing_are_no_single_change() -> None:
    suggestions = changes(pod(selector={"zone": "a", "disk": "fast"}), node())

    assert suggestions == []


def test_one_condition_of_an_affinity_comes_before_the_whole_of_it() -> None:
    conditions = (
        NodeSelectorRequirement(key="zone", operator="In", values=("a", "b")),
        NodeSelectorRequirement(key="disk", operator="Exists", values=()),
    )
    pending = pod(terms=(NodeSelectorTerm(expressions=conditions),))

    suggestions = changes(pending, node(labels={"zone": "a"}))

    assert [change.text for change in suggestions] == [
        "drop disk Exists from the required node affinity",
        "drop the required node affinity (zone In (a, b) and disk Exists)",
    ]


def test_an_affinity_of_one_condition_is_dropped_as_a_whole() -> None:
    suggestions = changes(pod(terms=(term("zone", "In", "a"), term("zone", "In", "b"))), node())

    assert [change.subject for change in suggestions] == ["zone In (a) or zone In (b)"]


def test_a_field_of_a_term_is_a_condition_like_others() -> None:
    name = NodeSelectorRequirement(key="metadata.name", operator="In", values=("gone",))
    zone = NodeSelectorRequirement(key="zone", operator="Exists", values=())
    pending = pod(terms=(NodeSelectorTerm(expressions=(zone,), fields=(name,)),))

    suggestions = changes(pending, node(labels={"zone": "a"}))

    assert suggestions[0].subject == "metadata.name In (gone)"


def test_affinity_without_terms_is_reported_as_matching_no_node() -> None:
    suggestions = changes(pod(terms=()), node())

    assert "it is empty and matches no node" in suggestions[0].text


def test_dropping_a_type_annotation_names_the_usable_types() -> None:
    pending = pod(gpu=1, gpumem=100, annotations={"nvidia.com/use-gputype": "H100"})

    suggestions = changes(pending, node(cards=[card(model="NVIDIA-A10")]))

    assert [change.text for change in suggestions] == [
        "drop the annotation nvidia.com/use-gputype: H100, so that it may use NVIDIA-A10"
    ]
    assert suggestions[0].subject == "nvidia.com/use-gputype"


def test_annotations_that_no_family_reads_are_left_alone() -> None:
    pending = pod(gpu=1, gpumem=100, annotations={"nvidia.com/nouse-gputype": "A10", "note": "x"})

    suggestions = changes(pending, node(cards=[card(model="NVIDIA-A10")]))

    assert [change.subject for change in suggestions] == ["nvidia.com/nouse-gputype"]


def test_a_host_port_that_is_taken_is_dropped() -> None:
    holder = replace(pod("holder", ports=[80]), node_name="n1")

    suggestions = changes(pod(ports=[80, 81]), node("n1"), placed=(holder,))

    assert [change.text for change in suggestions] == ["drop the host port TCP 80"]


def test_pod_affinity_and_spread_terms_are_dropped_individually() -> None:
    other = pod("other", labels={"app": "a"}, on="n1")
    nodes = node("n1", labels={"zone": "z"})
    anti_affine = pod(neighbours=anti_affinity_to("zone", "a"), labels={"app": "a"})
    affine = pod(neighbours=affinity_to("zone", "b"))
    spreading = pod(neighbours=spread("rack"), labels={"app": "a"})

    suggestions = [
        changes(pending, nodes, placed=(other,))[0].text
        for pending in (anti_affine, affine, spreading)
    ]

    assert suggestions == [
        "drop the required pod anti-affinity over zone to pods with app=a",
        "drop the required pod affinity over zone to pods with app=b",
        "drop the topology spread constraint over rack, or set it to ScheduleAnyway",
    ]


def test_a_pod_that_fits_needs_no_change() -> None:
    suggestions = changes(pod(selector={"zone": "a"}), node(labels={"zone": "a"}))

    assert suggestions == []


def test_suggests_removing_gates_if_they_are_the_only_obstacle() -> None:
    pending = pod()
    gated = replace(pending, spec=replace(pending.spec, scheduling_gates=("wait", "quota")))

    suggestions = changes(gated, node("n1"))

    assert [(change.kind, change.text) for change in suggestions] == [
        (ChangeKind.LIFT_GATES, "remove the scheduling gates wait quota")
    ]
