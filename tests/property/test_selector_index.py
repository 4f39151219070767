"""The indexes of selectors and of label sets miss no match."""

from hypothesis import given
from hypothesis import strategies as st

from springtide.base.selectors import Operator, Requirement, Selector
from springtide.base.selectors.index import LabelSetIndex, SelectorIndex, SelectorSet

KEYS, VALUES = st.sampled_from("abc"), st.sampled_from("12")
REQUIREMENTS = st.builds(
    Requirement,
    key=KEYS,
    operator=st.sampled_from(Operator),
    values=st.lists(VALUES, min_size=1, max_size=3).map(tuple),
)
SELECTORS = st.builds(Selector, requirements=st.lists(REQUIREMENTS, max_size=2).map(tuple))


@given(st.lists(SELECTORS, max_size=5), st.lists(st.dictionaries(KEYS, VALUES), max_size=5))
def test_candidates_include_each_match_once_and_in_order(selectors, label_sets):
    by_selector = SelectorIndex(selectors)
    by_labels = LabelSetIndex(labels.items() for labels in label_sets)

    for labels in label_sets:
        matches = [code for code, selector in enumerate(selectors) if selector.matches(labels)]
        assert [c for c in by_selector.candidates(labels.items()) if c in matches] == matches
    for selector in selectors:
        matches = [code for code, labels in enumerate(label_sets) if selector.matches(labels)]
        assert [c for c in by_labels.candidates(selector) if c in matches] == matches


@given(st.lists(SELECTORS, max_size=3), st.dictionaries(KEYS, VALUES))
def test_labels_are_ignored_if_no_selector_matches_with_or_without_them(selectors, labels):
    is_matched = any(selector.matches(labels) or selector.matches({}) for selector in selectors)

    assert SelectorSet(selectors).ignores(labels) is not is_matched
