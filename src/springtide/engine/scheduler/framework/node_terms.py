"""Node selector terms compiled for vectorized matching.

Label requirements are evaluated once per distinct label set. Hostname and node name requirements
are evaluated per row, and only where the rest of the term matches. Malformed and empty terms match
nothing.
"""

import operator
from collections.abc import Callable, Iterable, Sequence
from functools import lru_cache, partial
from typing import Final

import msgspec
import numpy as np

from springtide.base.selectors import (
    NodeSelectorRequirement,
    NodeSelectorTerm,
    term_errors,
    term_matches,
)
from springtide.engine.scheduler.framework.interface import RowSelection
from springtide.engine.scheduler.framework.label_columns import LabelColumns
from springtide.model.columns import Bool, Rows
from springtide.model.ledger import Ledger
from springtide.model.node import HOSTNAME_LABEL

NAME_FIELD: Final = "metadata.name"
NO_ROW: Final = -1
TERM_CACHE_ENTRIES: Final = 4096

LabelPredicate = Callable[[str | None], bool]


class Conjunction(msgspec.Struct, frozen=True, kw_only=True):
    """Label and field requirements that must all match."""

    labels: tuple[tuple[str, LabelPredicate], ...] = ()
    fields: tuple[NodeSelectorRequirement, ...] = ()

    @property
    def is_per_node(self) -> bool:
        """Return whether the requirements depend on the hostname or on fields."""
        return bool(self.fields) or any(key == HOSTNAME_LABEL for key, _ in self.labels)

    def combine(self, other: Conjunction) -> Conjunction:
        return Conjunction(labels=self.labels + other.labels, fields=self.fields + other.fields)


def from_selector(selector: Iterable[tuple[str, str]]) -> Conjunction:
    """Return the condition of a node selector; its values are compared, never validated."""
    return Conjunction(labels=tuple((key, partial(operator.eq, value)) for key, value in selector))


def from_terms(terms: Iterable[NodeSelectorTerm]) -> tuple[Conjunction, ...]:
    """Compile terms, dropping malformed and empty ones."""
    return tuple(part for part in map(_conjunction, terms) if part is not None)


class NodeMatcher:
    """Matches the nodes of one ledger against any of several conjunctions."""

    def __init__(self, conjunctions: Sequence[Conjunction], columns: LabelColumns) -> None:
        self._columns = columns
        self._label_only = [part for part in conjunctions if not part.is_per_node]
        self._per_node = [part for part in conjunctions if part.is_per_node]
        self._labelsets = -1
        self._label_matches: Bool = np.zeros(0, np.bool_)
        self._may_match: list[Bool] = []

    def where(self, ledger: Ledger, selected: RowSelection) -> Bool:
        """Return which of the selected rows match."""
        self._refresh(ledger)
        codes = ledger.labelset[selected.cells]
        matched = self._label_matches.take(codes)
        for conjunction, may_match in zip(self._per_node, self._may_match, strict=True):
            candidates = np.flatnonzero(may_match.take(codes) & ~matched)
            matched[candidates] = _matches_per_node(conjunction, ledger, selected.rows[candidates])
        return matched

    def _refresh(self, ledger: Ledger) -> None:
        """Reevaluate the label sets if any were added."""
        assert ledger.labelsets is self._columns.labelsets
        if self._labelsets == len(ledger.labelsets):
            return
        self._labelsets = len(ledger.labelsets)
        self._label_matches = np.zeros(self._labelsets, np.bool_)
        for conjunction in self._label_only:
            self._label_matches |= self._by_labelset(conjunction)
        self._may_match = [self._by_labelset(part) for part in self._per_node]

    def _by_labelset(self, conjunction: Conjunction) -> Bool:
        matched: Bool = np.ones(self._labelsets, np.bool_)
        for key, predicate in conjunction.labels:
            if key != HOSTNAME_LABEL:
                matched &= self._columns.where(key, predicate)
        return matched


@lru_cache(maxsize=TERM_CACHE_ENTRIES)
def _conjunction(term: NodeSelectorTerm) -> Conjunction | None:
    if not (term.expressions or term.fields) or term_errors(term, path=""):
        return None
    labels = tuple((expression.key, _condition(expression)) for expression in term.expressions)
    return Conjunction(labels=labels, fields=term.fields)


def _condition(requirement: NodeSelectorRequirement) -> LabelPredicate:
    values = frozenset(requirement.values)
    match requirement.operator:
        case "In":
            return values.__contains__
        case "NotIn":
            return lambda value: value not in values
        case _:
            return partial(_term_matches_value, NodeSelectorTerm(expressions=(requirement,)))


def _term_matches_value(term: NodeSelectorTerm, value: str | None) -> bool:
    labels = {} if value is None else {term.expressions[0].key: value}
    return term_matches(term, labels, name="")


def _matches_per_node(conjunction: Conjunction, ledger: Ledger, rows: Rows) -> Bool:
    matched: Bool = np.ones(len(rows), np.bool_)
    for field in conjunction.fields:
        matched &= _field_matches(field, ledger, rows)
    for key, predicate in conjunction.labels:
        if key == HOSTNAME_LABEL:
            remaining = np.flatnonzero(matched)
            matched[remaining] = [
                predicate(ledger.hostnames[row]) for row in rows[remaining].tolist()
            ]
    return matched


def _field_matches(field: NodeSelectorRequirement, ledger: Ledger, rows: Rows) -> Bool:
    value = field.values[0]
    if field.key == NAME_FIELD:
        same: Bool = rows == ledger.rows.get(value, NO_ROW)
    else:
        # kube-scheduler reads any other field as an empty string.
        same = np.full(len(rows), not value)
    return same if field.operator == "In" else ~same
