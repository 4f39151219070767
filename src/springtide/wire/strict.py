"""Strict decoding that reports unknown fields and suggests the closest valid name.

These documents are written by hand, and an ignored typo would give a wrong result.
"""

import re
from typing import Final, TypeVar

import msgspec
from msgspec import inspect

from springtide.base.suggestions import closest_match
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.origin import Origin
from springtide.wire.validation import FieldPath, explain_error, resolve_path, split_error

T = TypeVar("T")

_CONTAINERS: Final = (inspect.StructType, inspect.VarTupleType)

_UNKNOWN: Final = re.compile(r"Object contains unknown field `(?P<name>.*)`")
_CHOICE: Final = re.compile(r"Invalid enum value '(?P<value>.*)'")


def read(value: object, of: type[T], *, origin: Origin) -> T:
    """Convert plain data to a record, or raise InvalidDocumentError."""
    try:
        return msgspec.convert(value, type=of)
    except msgspec.ValidationError as error:
        raise _invalid(error, value, of, origin) from error


def suggest_name(name: str, known: list[str]) -> str:
    """Suggest the closest valid name, or list all of them."""
    close = closest_match(name, known)
    if close is not None:
        return f'did you mean "{close}"?'
    return f"expected one of: {', '.join(known)}."


def _invalid(
    error: msgspec.ValidationError, value: object, of: type[object], origin: Origin
) -> InvalidDocumentError:
    what, text = split_error(error)
    path = resolve_path(text, what, value)
    unknown, choice = _UNKNOWN.fullmatch(what), _CHOICE.fullmatch(what)
    if unknown is not None:
        known = _fields(_type_at(inspect.type_info(of), path[:-1]))
        return origin.fault(path, f"unknown field; {suggest_name(unknown['name'], known)}")
    if choice is not None:
        known = _choices(_type_at(inspect.type_info(of), path))
        name = choice["value"]
        return origin.fault(path, f'"{name}" is not a supported value; {suggest_name(name, known)}')
    return origin.fault(path, explain_error(what))


def _type_at(of: inspect.Type, path: FieldPath) -> inspect.Type:
    """Return the type at a path that the decoder reported."""
    for step in path:
        of = _child(of, step)
    return of


def _child(of: inspect.Type, step: str | int) -> inspect.Type:
    match of:
        case inspect.Metadata():
            return _child(of.type, step)
        case inspect.UnionType():
            return _child(next(each for each in of.types if isinstance(each, _CONTAINERS)), step)
        case inspect.StructType():
            return next(each.type for each in of.fields if each.encode_name == step)
        case inspect.VarTupleType():
            return of.item_type
        case inspect.DictType():
            return of.value_type
        case _:
            raise AssertionError(f"{of} has no fields")


def _fields(of: inspect.Type) -> list[str]:
    structs = (each for each in _alternatives(of) if isinstance(each, inspect.StructType))
    return [field.encode_name for each in structs for field in each.fields]


def _choices(of: inspect.Type) -> list[str]:
    choices: list[str] = []
    for each in _alternatives(of):
        if isinstance(each, inspect.EnumType):
            choices += (str(member.value) for member in each.cls)
        elif isinstance(each, inspect.LiteralType):
            choices += (str(value) for value in each.values)
    return choices


def _alternatives(of: inspect.Type) -> tuple[inspect.Type, ...]:
    if isinstance(of, inspect.Metadata):
        return _alternatives(of.type)
    return of.types if isinstance(of, inspect.UnionType) else (of,)
