"""Node selector terms, in lenient and strict mode."""

import pytest

from springtide.base.selectors import (
    NodeSelectorRequirement,
    NodeSelectorTerm,
    any_term_matches,
    node_selector_error,
    term_matches,
)
from tests.support.builders.records import expr


def term(*expressions: NodeSelectorRequirement, name_in: tuple[str, ...] = ()) -> NodeSelectorTerm:
    fields = (expr("metadata.name", "In", *name_in),) if name_in else ()
    return NodeSelectorTerm(expressions=expressions, fields=fields)


FOO = {"foo": "bar"}
GRID = {"GPU": "NVIDIA-GRID-K1"}

MATCHING = {
    "In with a listed value": (FOO, [term(expr("foo", "In", "bar", "value2"))]),
    "Gt with leading zeros": ({"kernel": "0206"}, [term(expr("kernel", "Gt", "0204"))]),
    "NotIn with an unlisted value": (
        {"mem": "large"},
        [term(expr("mem", "NotIn", "small"), expr("absent", "NotIn", "x"))],
    ),
    "Exists": (GRID, [term(expr("GPU", "Exists"))]),
    "both expressions match": (
        GRID,
        [term(expr("GPU", "Exists"), expr("GPU", "NotIn", "AMD", "INTER"))],
    ),
    "one of two terms matches": (
        FOO,
        [term(expr("foo", "In", "bar")), term(expr("diffkey", "In", "x"))],
    ),
    "named node": ({}, [term(name_in=("node1",))]),
    "by label but not by name": (FOO, [term(name_in=("node9",)), term(expr("foo", "In", "bar"))]),
    "Lt": ({"n": "-4"}, [term(expr("n", "Lt", "0"))]),
    "DoesNotExist": (FOO, [term(expr("absent", "DoesNotExist"))]),
}

NOT_MATCHING = {
    "In with an unlisted value": (FOO, [term(expr("foo", "In", "value1"))]),
    "no terms": (FOO, []),
    "empty term": (FOO, [term()]),
    "one of two expressions matches": (
        GRID,
        [term(expr("GPU", "Exists"), expr("GPU", "In", "AMD", "INTER"))],
    ),
    "invalid label value": (FOO, [term(expr("foo", "NotIn", "invalid value: ___@#$%^"))]),
    "another node is named": ({}, [term(name_in=("node2",))]),
    "Gt on a non-numeric label": ({"rank": "abc"}, [term(expr("rank", "Gt", "3"))]),
    "two names": ({}, [term(name_in=("node1", "node2"))]),
    "unknown operator": (FOO, [term(expr("foo", "in", "bar"))]),
}


@pytest.mark.parametrize("name", MATCHING)
def test_a_node_that_meets_a_term_matches(name: str) -> None:
    labels, terms = MATCHING[name]

    assert any_term_matches(terms, labels, name="node1")


@pytest.mark.parametrize("name", NOT_MATCHING)
def test_a_node_that_meets_no_term_does_not_match(name: str) -> None:
    labels, terms = NOT_MATCHING[name]

    assert not any_term_matches(terms, labels, name="node1")


def test_a_malformed_term_does_not_stop_the_others() -> None:
    broken = term(expr("foo", "Bogus"))
    valid = term(expr("foo", "Exists"))

    assert any_term_matches([broken, valid], FOO, name="node1")
    assert node_selector_error([broken, valid]) is not None
    assert node_selector_error([valid]) is None


def test_match_fields_are_ignored_for_a_node_without_a_name() -> None:
    named = term(expr("foo", "Exists"), name_in=("node1",))

    assert term_matches(named, FOO, name="")
    assert not term_matches(named, FOO, name="node2")


def test_another_field_than_the_name_is_simply_absent() -> None:
    excluding = NodeSelectorTerm(fields=(expr("metadata.uid", "NotIn", "node1"),))
    including = NodeSelectorTerm(fields=(expr("metadata.uid", "In", "node1"),))

    assert term_matches(excluding, {}, name="node1")
    assert not term_matches(including, {}, name="node1")
    assert node_selector_error([excluding, including]) is None


def test_strict_validation_lists_every_error_with_its_path() -> None:
    terms = [
        term(expr("foo", "Exists", "<x>")),
        NodeSelectorTerm(fields=(expr("metadata.name", "Gt", "1"),)),
    ]

    assert node_selector_error(terms) == (
        "[nodeSelectorTerms[0].matchExpressions[0].values: Invalid value: "
        '["\\u003cx\\u003e"]: values set must be empty for exists and does not exist, '
        'nodeSelectorTerms[0].matchExpressions[0].values[0][foo]: Invalid value: "<x>": a valid label '
        "must be an empty string or consist of alphanumeric characters, '-', '_' or '.', and must "
        "start and end with an alphanumeric character (e.g. 'MyValue',  or 'my_value',  or '12345', "
        "regex used for validation is '(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?'), "
        "nodeSelectorTerms[1].matchFields[0].operator: Unsupported value: "
        '"Gt": supported values: "In", "NotIn"]'
    )
