"""The LabelSelector of API objects, compiled to a matcher.

A missing selector matches nothing, an empty one matches everything. Compilation is cached, because
thousands of pods share a handful of selectors.
"""

from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import Final

from msgspec import Struct

from springtide.base.selectors import field_errors
from springtide.base.selectors.requirement import (
    NOTHING,
    MalformedSelectorError,
    Operator,
    Requirement,
    Selector,
    requirement_errors,
    sorted_selector,
)

SELECTOR_CACHE_ENTRIES: Final = 4096

_OPERATORS: Final = {
    "In": Operator.IN,
    "NotIn": Operator.NOT_IN,
    "Exists": Operator.EXISTS,
    "DoesNotExist": Operator.DOES_NOT_EXIST,
}


class LabelSelectorRequirement(Struct, frozen=True, kw_only=True):
    """An unvalidated entry of `matchExpressions`."""

    key: str
    operator: str
    values: tuple[str, ...] = ()


class LabelSelector(Struct, frozen=True, kw_only=True, cache_hash=True):
    """An unvalidated LabelSelector; `match_labels` is sorted by key."""

    match_labels: tuple[tuple[str, str], ...] = ()
    match_expressions: tuple[LabelSelectorRequirement, ...] = ()


def label_selector(
    match_labels: Mapping[str, str], match_expressions: Iterable[LabelSelectorRequirement] = ()
) -> LabelSelector:
    """Build a LabelSelector with sorted labels."""
    return LabelSelector(
        match_labels=tuple(sorted(match_labels.items())),
        match_expressions=tuple(match_expressions),
    )


@lru_cache(maxsize=SELECTOR_CACHE_ENTRIES)
def compile_selector(selector: LabelSelector | None) -> Selector:
    """Compile a selector, or raise MalformedSelectorError for the first invalid part."""
    if selector is None:
        return NOTHING
    from_labels = [
        Requirement(key=key, operator=Operator.EQUALS, values=(value,))
        for key, value in selector.match_labels
    ]
    requirements = [_validate(requirement) for requirement in from_labels]
    requirements += [_validate(_requirement(expr)) for expr in selector.match_expressions]
    return sorted_selector(requirements)


def format_label_selector(selector: LabelSelector | None) -> str:
    """Format a selector like kubectl: `<none>` if empty, `<error>` if malformed."""
    try:
        return str(compile_selector(selector)) or "<none>"
    except MalformedSelectorError:
        return "<error>"


def _requirement(expression: LabelSelectorRequirement) -> Requirement:
    operator = _OPERATORS.get(expression.operator)
    if operator is None:
        raise MalformedSelectorError(
            f"{field_errors.go_quote(expression.operator)} is not a valid label selector operator"
        )
    return Requirement(key=expression.key, operator=operator, values=expression.values)


def _validate(requirement: Requirement) -> Requirement:
    # The API copies the values first, and an empty copy prints as null.
    errors = requirement_errors(requirement, empty_list="null")
    if errors:
        raise MalformedSelectorError(field_errors.join_errors(errors))
    return requirement
