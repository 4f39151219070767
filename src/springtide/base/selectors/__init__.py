"""Selectors: which labels, and which nodes, something is about.

Three spellings, one matcher. `parse_selector` reads the text that kubectl's `-l` takes,
`compile_selector` takes the LabelSelector of an API object, and node selector terms match a node's
labels and name. Faults are worded exactly as Kubernetes 1.37 words them.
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
