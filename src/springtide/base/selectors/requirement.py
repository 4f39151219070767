"""Label requirements, and the selector that ANDs them.

Label selectors, node selectors and selector strings all compile to these records. A valid
requirement prints in canonical form, which `parse_selector` parses to an equivalent selector.
"""

import re
from collections.abc import Mapping
from enum import StrEnum
from typing import Final, assert_never

from msgspec import Struct

from springtide.base import labels
from springtide.base.errors import SpringtideError
from springtide.base.selectors import field_errors


class MalformedSelectorError(SpringtideError):
    """A selector is invalid; `reason` matches the Kubernetes message."""

    def __init__(self, reason: str) -> None:
        super().__init__(f"The selector is malformed: {reason}.")
        self.reason = reason


class Operator(StrEnum):
    EQUALS = "="
    DOUBLE_EQUALS = "=="
    NOT_EQUALS = "!="
    IN = "in"
    NOT_IN = "notin"
    EXISTS = "exists"
    DOES_NOT_EXIST = "!"
    GREATER_THAN = "gt"
    LESS_THAN = "lt"


NEEDS_VALUE: Final = frozenset({Operator.IN, Operator.EQUALS, Operator.DOUBLE_EQUALS})
_EXCLUDES_VALUE: Final = frozenset({Operator.NOT_IN, Operator.NOT_EQUALS})
_NEEDS_KEY: Final = {Operator.EXISTS: True, Operator.DOES_NOT_EXIST: False}


class Requirement(Struct, frozen=True, kw_only=True):
    """A condition on the label `key`."""

    key: str
    operator: Operator
    values: tuple[str, ...] = ()

    def matches(self, labels: Mapping[str, str]) -> bool:
        value = labels.get(self.key)
        # Reading a member of an enum is slow for a method that is called this often.
        if self.operator in NEEDS_VALUE:
            return value in self.values
        if self.operator in _EXCLUDES_VALUE:
            return value not in self.values
        if self.operator in _NEEDS_KEY:
            return (value is not None) == _NEEDS_KEY[self.operator]
        return value is not None and self._compares(value)

    def __str__(self) -> str:
        match self.operator:
            case Operator.EXISTS:
                return self.key
            case Operator.DOES_NOT_EXIST:
                return f"!{self.key}"
            case Operator.IN | Operator.NOT_IN:
                return f"{self.key} {self.operator} ({','.join(sorted(self.values))})"
            case Operator.GREATER_THAN:
                return f"{self.key}>{self.values[0]}"
            case Operator.LESS_THAN:
                return f"{self.key}<{self.values[0]}"
            case Operator.EQUALS | Operator.DOUBLE_EQUALS | Operator.NOT_EQUALS:
                return f"{self.key}{self.operator}{self.values[0]}"
            case _:
                assert_never(self.operator)

    def _compares(self, value: str) -> bool:
        actual, bound = parse_int64(value), parse_int64(self.values[0])
        if actual is None or bound is None:
            return False
        return actual > bound if self.operator is Operator.GREATER_THAN else actual < bound


class Selector(Struct, frozen=True, kw_only=True):
    """A conjunction of requirements. An empty one matches everything unless `is_nothing`."""

    requirements: tuple[Requirement, ...] = ()
    is_nothing: bool = False

    @property
    def is_empty(self) -> bool:
        return not self.requirements and not self.is_nothing

    def matches(self, labels: Mapping[str, str]) -> bool:
        # Rules between workloads call this for each pair, and a generator is slower.
        for requirement in self.requirements:
            if not requirement.matches(labels):
                return False
        return not self.is_nothing

    def __str__(self) -> str:
        return ",".join(str(req) for req in self.requirements)


EVERYTHING: Final = Selector()
NOTHING: Final = Selector(is_nothing=True)


def sorted_selector(requirements: list[Requirement]) -> Selector:
    """Return a selector with the requirements sorted by key."""
    return Selector(requirements=tuple(sorted(requirements, key=lambda req: req.key)))


def requirement_errors(
    requirement: Requirement, *, path: str = "", empty_list: str = "[]"
) -> tuple[str, ...]:
    """Return the validation errors of a requirement.

    `path` is the field prefix, including its dot. `empty_list` is printed for missing values.
    """
    return (
        *key_errors(requirement.key, path=f"{path}key"),
        *_values_errors(requirement, path=f"{path}values", empty_list=empty_list),
        *_value_syntax_errors(requirement, path=f"{path}values"),
    )


def key_errors(key: str, *, path: str) -> tuple[str, ...]:
    """Return the errors of a label key as one field error."""
    errors = labels.label_key_errors(key)
    return (field_errors.invalid(path, key, "; ".join(errors)),) if errors else ()


_INTEGER: Final = re.compile(r"([+-]?)0*([0-9]{1,19})")


def parse_int64(text: str) -> int | None:
    """Parse a decimal int64, allowing a plus sign and leading zeros; None if invalid."""
    matched = _INTEGER.fullmatch(text)
    if matched is None:
        return None
    number = int(matched[1] + matched[2])
    return number if -(2**63) <= number < 2**63 else None


def _values_errors(requirement: Requirement, *, path: str, empty_list: str) -> tuple[str, ...]:
    values = requirement.values
    match requirement.operator:
        case Operator.IN | Operator.NOT_IN:
            reason = "for 'in', 'notin' operators, values set can't be empty"
            return () if values else (f"{path}: Invalid value: {empty_list}: {reason}",)
        case Operator.EQUALS | Operator.DOUBLE_EQUALS | Operator.NOT_EQUALS:
            reason = "exact-match compatibility requires one single value"
            return () if len(values) == 1 else (field_errors.invalid_list(path, values, reason),)
        case Operator.EXISTS | Operator.DOES_NOT_EXIST:
            reason = "values set must be empty for exists and does not exist"
            return (field_errors.invalid_list(path, values, reason),) if values else ()
        case Operator.GREATER_THAN | Operator.LESS_THAN:
            return _number_errors(values, path=path)
        case _:
            assert_never(requirement.operator)


def _number_errors(values: tuple[str, ...], *, path: str) -> tuple[str, ...]:
    count_error = "for 'Gt', 'Lt' operators, exactly one value is required"
    integer_error = "for 'Gt', 'Lt' operators, the value must be an integer"
    return (
        *(() if len(values) == 1 else (field_errors.invalid_list(path, values, count_error),)),
        *(
            field_errors.invalid(f"{path}[{index}]", value, integer_error)
            for index, value in enumerate(values)
            if parse_int64(value) is None
        ),
    )


def _value_syntax_errors(requirement: Requirement, *, path: str) -> tuple[str, ...]:
    return tuple(
        field_errors.invalid(f"{path}[{index}][{requirement.key}]", value, "; ".join(errors))
        for index, value in enumerate(requirement.values)
        if (errors := labels.label_value_errors(value))
    )
