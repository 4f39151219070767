"""Suggestions to add tolerations or restore nodes."""

from springtide.base.taints import Taint, Toleration
from springtide.engine.explain.changes import ChangeKind, SuggestedChange
from springtide.model.node import Node
from springtide.model.pod import Pod
from tests.support.builders.records import node, pod
from tests.support.harness.explain import ExplainCluster

RESERVED = Taint(key="team", value="b")
NEW = Taint(key="new")
NOT_READY = Taint(key="node.kubernetes.io/not-ready", effect="NoExecute")
CORDON = Taint(key="node.kubernetes.io/unschedulable")


def changes(*nodes: Node, pending: Pod | None = None) -> list[SuggestedChange]:
    """Return the changes that would help a small pod."""
    return list(ExplainCluster(nodes).explain(pending or pod()).changes)


def test_the_taint_of_the_node_is_tolerated() -> None:
    suggestions = changes(node("n1", taints=[RESERVED]))

    assert [(change.kind, change.text, change.node) for change in suggestions] == [
        (ChangeKind.ADD_TOLERATION, "tolerate the taint team=b:NoSchedule", "n1")
    ]


def test_suggests_the_node_with_the_fewest_taints() -> None:
    suggestions = changes(node("n1", taints=[RESERVED, NEW]), node("n2", taints=[NEW]))

    assert [(change.subject, change.node) for change in suggestions] == [("new:NoSchedule", "n2")]


def test_several_taints_of_one_node_are_tolerated_together() -> None:
    suggestions = changes(node("n1", taints=[RESERVED, NEW]))

    assert [(change.text, change.size) for change in suggestions] == [
        ("tolerate the taint new:NoSchedule and team=b:NoSchedule", 2)
    ]


def test_already_tolerated_taints_are_omitted() -> None:
    pending = pod(tolerations=[Toleration(key="team", operator="Exists")])

    suggestions = changes(node("n1", taints=[RESERVED, NEW]), pending=pending)

    assert [change.subject for change in suggestions] == ["new:NoSchedule"]


def test_prefer_no_schedule_taint_needs_no_toleration() -> None:
    suggestions = changes(node("n1", taints=[NEW, Taint(key="old", effect="PreferNoSchedule")]))

    assert [change.subject for change in suggestions] == ["new:NoSchedule"]


def test_a_cordon_is_lifted_instead_of_tolerated() -> None:
    suggestions = changes(node("n1", taints=[CORDON], is_unschedulable=True))

    assert [(change.kind, change.text) for change in suggestions] == [
        (ChangeKind.RESTORE_NODE, "uncordon node n1")
    ]


def test_suggests_restoring_a_not_ready_node() -> None:
    suggestions = changes(node("n1", taints=[NOT_READY]), node("n2", taints=[NEW]))

    assert [change.text for change in suggestions] == [
        "restore node n1, which is not ready",
        "tolerate the taint new:NoSchedule",
    ]


def test_no_toleration_is_suggested_if_the_node_also_lacks_resources() -> None:
    suggestions = changes(node("n1", taints=[NEW], cpu=1), pending=pod(cpu=2))

    assert suggestions == []
