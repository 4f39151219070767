"""NodeAffinity by the table of selectors and terms, and the nodes that terms name."""

from collections.abc import Mapping

import pytest

from springtide.base.selectors import NodeSelectorRequirement, NodeSelectorTerm
from springtide.engine.scheduler.framework.framework import Framework, FrameworkConfig
from springtide.engine.scheduler.framework.pod_info import build_pod_info
from springtide.model.node import HOSTNAME_LABEL
from springtide.model.pod import PodSpec
from springtide.model.rejection import Rejection
from tests.support.builders.records import expr
from tests.support.harness.filter_plugins import (
    filter_node,
    filter_nodes,
    large_node,
    ledger_of,
    pod,
    unresolvable,
)

RULE = "NodeAffinity"
MISMATCH = unresolvable(RULE, "node(s) didn't match Pod's node affinity/selector")
ENFORCED = unresolvable(RULE, "node(s) didn't match scheduler-enforced node affinity")
CONFLICT = unresolvable(RULE, "pod affinity terms conflict")
OUTSIDE = unresolvable("", "node(s) didn't satisfy plugin(s) [NodeAffinity]")

Labels = Mapping[str, str]


def term(*expressions: NodeSelectorRequirement) -> NodeSelectorTerm:
    return NodeSelectorTerm(expressions=expressions)


def named(*names: str, operator: str = "In", key: str = "metadata.name") -> NodeSelectorTerm:
    """Return a term with one field for each of these names."""
    return NodeSelectorTerm(fields=tuple(expr(key, operator, name) for name in names))


def requires(*terms: NodeSelectorTerm, **selector: str) -> PodSpec:
    return PodSpec(node_selector=tuple(sorted(selector.items())), required_node_terms=terms)


def selects(**selector: str) -> PodSpec:
    return PodSpec(node_selector=tuple(sorted(selector.items())))


GRID = {"GPU": "NVIDIA-GRID-K1"}
FOO = {"foo": "bar"}
EITHER = requires(named("node1"), term(expr("foo", "In", "bar")))


@pytest.mark.parametrize(
    ("labels", "spec", "expected"),
    [
        pytest.param({}, selects(foo="bar"), MISMATCH, id="selector on a node without labels"),
        pytest.param(FOO, selects(foo="bar"), None, id="selector matches"),
        pytest.param({**FOO, "baz": "blah"}, selects(foo="bar"), None, id="node has more labels"),
        pytest.param(FOO, selects(foo="bar", baz="blah"), MISMATCH, id="selector matches in part"),
        pytest.param(
            FOO,
            requires(term(expr("foo", "In", "bar", "value2"))),
            None,
            id="In with a listed value",
        ),
        pytest.param(
            {"kernel": "0206"},
            requires(term(expr("kernel", "Gt", "0204"))),
            None,
            id="Gt with leading zeros",
        ),
        pytest.param(
            {"mem": "large"},
            requires(term(expr("mem", "NotIn", "small"))),
            None,
            id="NotIn with an unlisted value",
        ),
        pytest.param(
            {}, requires(term(expr("mem", "NotIn", "small"))), None, id="NotIn without the label"
        ),
        pytest.param(GRID, requires(term(expr("GPU", "Exists"))), None, id="Exists"),
        pytest.param(
            FOO,
            requires(term(expr("foo", "In", "value1"))),
            MISMATCH,
            id="In with an unlisted value",
        ),
        pytest.param(FOO, requires(), MISMATCH, id="no terms"),
        pytest.param(FOO, requires(term()), MISMATCH, id="empty term"),
        pytest.param(FOO, PodSpec(), None, id="no selector or affinity"),
        pytest.param(
            GRID,
            requires(term(expr("GPU", "Exists"), expr("GPU", "NotIn", "AMD"))),
            None,
            id="both expressions match",
        ),
        pytest.param(
            GRID,
            requires(term(expr("GPU", "Exists"), expr("GPU", "In", "AMD"))),
            MISMATCH,
            id="one of two expressions matches",
        ),
        pytest.param(
            FOO,
            requires(term(expr("foo", "In", "bar")), term(expr("diffkey", "In", "x"))),
            None,
            id="one of two terms matches",
        ),
        pytest.param(
            FOO,
            requires(term(expr("foo", "Exists")), foo="bar"),
            None,
            id="selector and term match",
        ),
        pytest.param(
            {"foo": "barrrrrr"},
            requires(term(expr("foo", "Exists")), foo="bar"),
            MISMATCH,
            id="term matches but selector does not",
        ),
        pytest.param(
            FOO,
            requires(term(expr("foo", "NotIn", "invalid value: ___@#$%^"))),
            MISMATCH,
            id="invalid label value",
        ),
        pytest.param(
            {"rank": "abc"},
            requires(term(expr("rank", "Gt", "3"))),
            MISMATCH,
            id="Gt on a non-numeric label",
        ),
        pytest.param({}, requires(term(expr("rank", "DoesNotExist"))), None, id="absent"),
        pytest.param(
            FOO, PodSpec(node_selector=(("foo", "not valid!"),)), MISMATCH, id="odd value"
        ),
    ],
)
def test_the_selector_and_one_term_must_be_met(
    labels: Labels, spec: PodSpec, expected: Rejection | None
) -> None:
    assert filter_node(spec, large_node(labels=labels)) == expected


@pytest.mark.parametrize(
    ("spec", "name", "labels", "expected", "nodes"),
    [
        pytest.param(requires(named("node1")), "node1", {}, None, {"node1"}, id="named node"),
        pytest.param(
            requires(named("node1")), "node2", {}, OUTSIDE, {"node1"}, id="another node is named"
        ),
        pytest.param(EITHER, "node2", FOO, None, None, id="by label but not by name"),
        pytest.param(EITHER, "node1", {}, None, None, id="by name"),
        pytest.param(EITHER, "node3", {}, MISMATCH, None, id="by neither name nor label"),
        pytest.param(requires(named("a", "b")), "a", {}, CONFLICT, None, id="conflicting names"),
    ],
)
def test_terms_that_name_nodes_restrict_the_pod_to_them_unless_one_names_none(
    spec: PodSpec, name: str, labels: Labels, expected: Rejection | None, nodes: set[str] | None
) -> None:
    node = large_node(name, labels)
    prepared = Framework().prepare(build_pod_info(pod(spec)), ledger_of([node]))

    (rejection,) = filter_nodes(pod(spec), [node])

    assert rejection == expected
    assert prepared.nodes == nodes


@pytest.mark.parametrize(
    ("zone", "spec", "expected"),
    [
        pytest.param("foo", PodSpec(), ENFORCED, id="not met"),
        pytest.param("bar", PodSpec(), None, id="met"),
        pytest.param("foo", requires(), ENFORCED, id="before the pod's own"),
        pytest.param("bar", requires(), MISMATCH, id="beside the pod's own"),
    ],
)
def test_scheduler_added_affinity_has_its_own_reason(
    zone: str, spec: PodSpec, expected: Rejection | None
) -> None:
    config = FrameworkConfig(added_node_terms=(term(expr("zone", "In", "bar")),))

    assert filter_node(spec, large_node(labels={"zone": zone}), config=config) == expected


def test_names_can_be_excluded() -> None:
    nodes = [large_node("a"), large_node("b")]

    rejections = filter_nodes(pod(requires(named("a", operator="NotIn"))), nodes)

    assert rejections == [MISMATCH, None]


@pytest.mark.parametrize(
    ("field", "expected"),
    [
        pytest.param(named("a", operator="NotIn", key="spec.other"), None, id="not in"),
        pytest.param(named("a", key="spec.other"), MISMATCH, id="in"),
        pytest.param(named("", key="spec.other"), None, id="in nothing"),
    ],
)
def test_other_fields_are_read_as_an_empty_text(
    field: NodeSelectorTerm, expected: Rejection | None
) -> None:
    assert filter_node(requires(field), large_node("a")) == expected


def test_hostname_label_distinguishes_nodes() -> None:
    nodes = [large_node(name, {HOSTNAME_LABEL: name, "zone": "z"}) for name in ("a", "b")]
    either = requires(term(expr(HOSTNAME_LABEL, "In", "b"), expr("zone", "In", "z")))
    selected = PodSpec(node_selector=((HOSTNAME_LABEL, "a"),))

    assert filter_nodes(pod(either), nodes) == [MISMATCH, None]
    assert filter_nodes(pod(selected), nodes) == [None, MISMATCH]
