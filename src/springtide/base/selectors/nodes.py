"""Node selector terms of required node affinity.

Terms are ORed, the requirements within a term are ANDed, and an empty term matches nothing. As in
kube-scheduler, a malformed term never matches but the others still apply. `node_selector_error`
validates all terms.
"""

from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from typing import Final

from msgspec import Struct

from springtide.base.selectors import field_errors
from springtide.base.selectors.requirement import Operator, Requirement, requirement_errors

TERM_CACHE_ENTRIES: Final = 4096
NAME_FIELD: Final = "metadata.name"

_OPERATORS: Final = {
    "In": Operator.IN,
    "NotIn": Operator.NOT_IN,
    "Exists": Operator.EXISTS,
    "DoesNotExist": Operator.DOES_NOT_EXIST,
    "Gt": Operator.GREATER_THAN,
    "Lt": Operator.LESS_THAN,
}
_FIELD_OPERATORS: Final = ("In", "NotIn")


class NodeSelectorRequirement(Struct, frozen=True, kw_only=True):
    """An unvalidated requirement on a node label or field."""

    key: str
    operator: str
    values: tuple[str, ...] = ()


class NodeSelectorTerm(Struct, frozen=True, kw_only=True, cache_hash=True):
    """The `matchExpressions` and `matchFields` that a node must all satisfy."""

    expressions: tuple[NodeSelectorRequirement, ...] = ()
    fields: tuple[NodeSelectorRequirement, ...] = ()


def any_term_matches(
    terms: Iterable[NodeSelectorTerm], labels: Mapping[str, str], *, name: str
) -> bool:
    """Return whether the node matches any term; malformed terms are skipped."""
    return any(term_matches(term, labels, name=name) for term in terms)


def term_matches(term: NodeSelectorTerm, labels: Mapping[str, str], *, name: str) -> bool:
    """Return whether the node matches; a malformed or empty term never does."""
    requirements = _compile(term)
    if requirements is None:
        return False
    if not all(requirement.matches(labels) for requirement in requirements):
        return False
    # kube-scheduler checks fields only on nodes that have a name.
    return not name or all(_field_matches(field, name=name) for field in term.fields)


def node_selector_error(terms: Sequence[NodeSelectorTerm]) -> str | None:
    """Return the aggregated errors of all terms, or None if they are valid."""
    errors = [
        error
        for index, term in enumerate(terms)
        for error in term_errors(term, path=f"nodeSelectorTerms[{index}]")
    ]
    return field_errors.join_errors(errors) if errors else None


def term_errors(term: NodeSelectorTerm, *, path: str) -> tuple[str, ...]:
    return (
        *(
            error
            for index, expression in enumerate(term.expressions)
            for error in _expression_errors(expression, path=f"{path}.matchExpressions[{index}].")
        ),
        *(
            error
            for index, field in enumerate(term.fields)
            for error in _field_errors(field, path=f"{path}.matchFields[{index}].")
        ),
    )


@lru_cache(maxsize=TERM_CACHE_ENTRIES)
def _compile(term: NodeSelectorTerm) -> tuple[Requirement, ...] | None:
    """Return the label requirements of a term, or None if it can never match."""
    if not (term.expressions or term.fields) or term_errors(term, path=""):
        return None
    return tuple(_requirement(expr, _OPERATORS[expr.operator]) for expr in term.expressions)


def _requirement(expr: NodeSelectorRequirement, operator: Operator) -> Requirement:
    return Requirement(key=expr.key, operator=operator, values=expr.values)


def _field_matches(field: NodeSelectorRequirement, *, name: str) -> bool:
    # Nodes expose only one field; kube-scheduler treats any other as an empty string.
    actual = name if field.key == NAME_FIELD else ""
    return (actual == field.values[0]) == (field.operator == "In")


def _expression_errors(expr: NodeSelectorRequirement, *, path: str) -> tuple[str, ...]:
    operator = _OPERATORS.get(expr.operator)
    if operator is None:
        return (field_errors.unsupported(f"{path}operator", expr.operator, tuple(_OPERATORS)),)
    return requirement_errors(_requirement(expr, operator), path=path)


def _field_errors(field: NodeSelectorRequirement, *, path: str) -> tuple[str, ...]:
    if field.operator not in _FIELD_OPERATORS:
        return (field_errors.unsupported(f"{path}operator", field.operator, _FIELD_OPERATORS),)
    if len(field.values) != 1:
        return (field_errors.invalid_list(f"{path}values", field.values, "must have one element"),)
    return ()
