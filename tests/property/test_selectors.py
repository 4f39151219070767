"""Properties of label selectors."""

import pytest
from hypothesis import event, given
from hypothesis import strategies as st

from springtide.base.selectors import (
    LabelSelector,
    LabelSelectorRequirement,
    MalformedSelectorError,
    NodeSelectorRequirement,
    NodeSelectorTerm,
    compile_selector,
    label_selector,
    node_selector_error,
    parse_selector,
    term_matches,
)

KEYS = st.sampled_from(["app", "tier", "example.com/role", "in", "notin", "num"])
VALUES = st.sampled_from(["", "1", "2", "web", "in", "notin", "A_b-c.d", "007"])
LABELS = st.dictionaries(KEYS, VALUES)
SETS = st.builds(
    LabelSelectorRequirement,
    key=KEYS,
    operator=st.sampled_from(["In", "NotIn"]),
    values=st.lists(VALUES, min_size=1, max_size=3).map(tuple),
)
EXISTENCE = st.builds(
    LabelSelectorRequirement, key=KEYS, operator=st.sampled_from(["Exists", "DoesNotExist"])
)
SELECTORS = st.builds(
    label_selector, match_labels=LABELS, match_expressions=st.lists(SETS | EXISTENCE, max_size=3)
)
# Texts that are nearly selectors find more than arbitrary ones.
PIECES = st.sampled_from(
    [
        "app",
        "in",
        "notin",
        "=",
        "==",
        "!=",
        "!",
        "(",
        ")",
        ",",
        "<",
        ">",
        " ",
        "1",
        "x-",
        "a/b",
        "\0",
    ]
)
TEXTS = st.lists(PIECES, max_size=10).map("".join) | st.text()
REQUIREMENTS = st.builds(
    NodeSelectorRequirement,
    key=KEYS | st.text(max_size=3),
    operator=st.sampled_from(["In", "NotIn", "Exists", "DoesNotExist", "Gt", "Lt", "Bogus"]),
    values=st.lists(VALUES | st.text(max_size=3), max_size=2).map(tuple),
)
TERMS = st.builds(
    NodeSelectorTerm,
    expressions=st.lists(REQUIREMENTS, max_size=2).map(tuple),
    fields=st.lists(REQUIREMENTS, max_size=2).map(tuple),
)


@given(SELECTORS, st.lists(LABELS, max_size=5))
def test_the_canonical_form_of_an_object_reads_back_to_the_same_matches(
    selector: LabelSelector, label_sets: list[dict[str, str]]
) -> None:
    compiled = compile_selector(selector)

    reparsed = parse_selector(str(compiled))

    assert [reparsed.matches(labels) for labels in label_sets] == [
        compiled.matches(labels) for labels in label_sets
    ]


@given(TEXTS, st.lists(LABELS, max_size=3))
def test_any_text_round_trips_or_is_rejected_as_malformed(
    text: str, label_sets: list[dict[str, str]]
) -> None:
    try:
        selector = parse_selector(text)
    except MalformedSelectorError:
        event("malformed")
    else:
        reparsed = parse_selector(str(selector))
        assert [reparsed.matches(labels) for labels in label_sets] == [
            selector.matches(labels) for labels in label_sets
        ]


@pytest.mark.exhaustive
@given(TERMS, LABELS, st.sampled_from(["", "1", "web"]))
def test_a_malformed_term_never_matches(
    term: NodeSelectorTerm, labels: dict[str, str], name: str
) -> None:
    error = node_selector_error([term])

    matched = term_matches(term, labels, name=name)

    assert error is None or not matched
