"""Label and node selectors.

`parse_selector` parses the syntax of `kubectl -l`, `compile_selector` compiles an API
LabelSelector, and node selector terms match a node's labels and name. Error messages match
Kubernetes 1.37.
"""

from springtide.base.selectors.labels import (
    LabelSelector,
    LabelSelectorRequirement,
    compile_selector,
    format_label_selector,
    label_selector,
)
from springtide.base.selectors.nodes import (
    NodeSelectorRequirement,
    NodeSelectorTerm,
    any_term_matches,
    node_selector_error,
    term_errors,
    term_matches,
)
from springtide.base.selectors.parser import parse_selector
from springtide.base.selectors.requirement import (
    EVERYTHING,
    NOTHING,
    MalformedSelectorError,
    Operator,
    Requirement,
    Selector,
)

__all__ = [
    "EVERYTHING",
    "NOTHING",
    "LabelSelector",
    "LabelSelectorRequirement",
    "MalformedSelectorError",
    "NodeSelectorRequirement",
    "NodeSelectorTerm",
    "Operator",
    "Requirement",
    "Selector",
    "any_term_matches",
    "compile_selector",
    "format_label_selector",
    "label_selector",
    "node_selector_error",
    "parse_selector",
    "term_errors",
    "term_matches",
]
