"""Node matchers for volume affinity, allowed topologies and storage capacity.

Storage selects nodes by label only. Hostname-only terms are merged into one, because there can be
thousands of local volumes.
"""

from collections.abc import Iterable
from typing import Final

from springtide.base.annotations import TEMPLATE_LABEL
from springtide.base.selectors import LabelSelector, NodeSelectorRequirement, NodeSelectorTerm
from springtide.engine.scheduler.framework.label_columns import LabelColumns
from springtide.engine.scheduler.framework.node_terms import (
    Conjunction,
    NodeMatcher,
    from_selector,
    from_terms,
)
from springtide.model.node import HOSTNAME_LABEL
from springtide.model.storage import StorageClass

EVERYWHERE: Final = Conjunction()


def accessible_nodes(terms: Iterable[NodeSelectorTerm], columns: LabelColumns) -> NodeMatcher:
    """Match nodes against any of the terms, ignoring matchFields."""
    hosts: set[str] = set()
    others: list[NodeSelectorTerm] = []
    for term in terms:
        host = _hosts(term)
        if host:
            hosts.update(host)
        else:
            others.append(term)
    if hosts:
        others.append(_term(HOSTNAME_LABEL, "In", tuple(sorted(hosts))))
    return NodeMatcher(
        [Conjunction(labels=conjunction.labels) for conjunction in from_terms(others)], columns
    )


def all_nodes(columns: LabelColumns) -> NodeMatcher:
    return NodeMatcher([EVERYWHERE], columns)


def new_nodes(columns: LabelColumns) -> NodeMatcher:
    """Match template nodes."""
    return NodeMatcher([from_selector([(TEMPLATE_LABEL, "true")])], columns)


def selected_by(selectors: Iterable[LabelSelector], columns: LabelColumns) -> NodeMatcher:
    """Match nodes against any of the selectors; an empty selector matches all."""
    terms = [_as_term(selector) for selector in selectors]
    if any(not term.expressions for term in terms):
        return all_nodes(columns)
    return accessible_nodes(terms, columns)


def allowed_by(storage_class: StorageClass, columns: LabelColumns) -> NodeMatcher:
    """Match the nodes in a StorageClass's allowedTopologies."""
    if not storage_class.topologies:
        return all_nodes(columns)
    return accessible_nodes(storage_class.node_terms, columns)


def _hosts(term: NodeSelectorTerm) -> tuple[str, ...]:
    """Return the hostnames of a term that is about nothing else."""
    if term.fields or len(term.expressions) != 1:
        return ()
    (only,) = term.expressions
    return only.values if (only.key, only.operator) == (HOSTNAME_LABEL, "In") else ()


def _as_term(selector: LabelSelector) -> NodeSelectorTerm:
    labels = (_requirement(key, "In", (value,)) for key, value in selector.match_labels)
    expressions = (
        _requirement(expression.key, expression.operator, expression.values)
        for expression in selector.match_expressions
    )
    return NodeSelectorTerm(expressions=(*labels, *expressions))


def _term(key: str, operator: str, values: tuple[str, ...]) -> NodeSelectorTerm:
    return NodeSelectorTerm(expressions=(_requirement(key, operator, values),))


def _requirement(key: str, operator: str, values: tuple[str, ...]) -> NodeSelectorRequirement:
    return NodeSelectorRequirement(key=key, operator=operator, values=values)
