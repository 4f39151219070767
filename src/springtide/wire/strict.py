"""Strict decoding that reports unknown fields and suggests the closest valid name.

These documents are written by hand, and an ignored typo would give a wrong result.
"""

from typing import Final

import msgspec
from msgspec import inspect

from springtide.base.patterns import lazy_pattern
from springtide.base.suggestions import closest_match
from springtide.wire.errors import InvalidDocumentError
from springtide.wire.origin import Origin
from springtide.wire.validation import FieldPath, explain_error, resolve_path, split_error

_CONTAINERS: Final = (inspect.StructType, inspect.VarTupleType)

_UNKNOWN: Final = lazy_pattern(r"Object contains unknown field `(?P<name>.*)`")
_CHOICE: Final = lazy_pattern(r"Invalid enum value '(?P<value>.*)'")


def read[T](value: object, schema: type[T], *, origin: Origin) -> T:
    """Convert plain data to a record, or raise InvalidDocumentError."""
    try:
        return msgspec.convert(value, type=schema)
    except msgspec.ValidationError as error:
        raise _invalid(error, value, schema, origin) from error


def suggest_name(name: str, known: list[str]) -> str:
    """Suggest the closest valid name, or list all of them."""
    close = closest_match(name, known)
    if close is not None:
        return f'did you mean "{close}"?'
    return f"expected one of: {', '.join(known)}."


def _invalid(
    error: msgspec.ValidationError, value: object, schema: type[object], origin: Origin
) -> InvalidDocumentError:
    message, text = split_error(error)
    path = resolve_path(text, message, value)
    unknown, choice = _UNKNOWN.fullmatch(message), _CHOICE.fullmatch(message)
    if unknown is not None:
        known = _fields(_type_at(inspect.type_info(schema), path[:-1]))
        return origin.error(path, f"unknown field; {suggest_name(unknown['name'], known)}")
    if choice is not None:
        known = _choices(_type_at(inspect.type_info(schema), path))
        name = choice["value"]
        return origin.error(path, f'"{name}" is not a supported value; {suggest_name(name, known)}')
    return origin.error(path, explain_error(message))


def _type_at(schema: inspect.Type, path: FieldPath) -> inspect.Type:
    """Return the type at a path that the decoder reported."""
    for step in path:
        schema = _child(schema, step)
    return schema


def _child(schema: inspect.Type, step: str | int) -> inspect.Type:
    match schema:
        case inspect.Metadata():
            return _child(schema.type, step)
        case inspect.UnionType():
            return _child(next(arm for arm in schema.types if isinstance(arm, _CONTAINERS)), step)
        case inspect.StructType():
            return next(field.type for field in schema.fields if field.encode_name == step)
        case inspect.VarTupleType():
            return schema.item_type
        case inspect.DictType():
            return schema.value_type
        case _:
            raise AssertionError(f"{schema} has no fields")


def _fields(schema: inspect.Type) -> list[str]:
    structs = (option for option in _alternatives(schema) if isinstance(option, inspect.StructType))
    return [field.encode_name for option in structs for field in option.fields]


def _choices(schema: inspect.Type) -> list[str]:
    choices: list[str] = []
    for option in _alternatives(schema):
        if isinstance(option, inspect.EnumType):
            choices += (str(member.value) for member in option.cls)
        elif isinstance(option, inspect.LiteralType):
            choices += (str(value) for value in option.values)
    return choices


def _alternatives(schema: inspect.Type) -> tuple[inspect.Type, ...]:
    if isinstance(schema, inspect.Metadata):
        return _alternatives(schema.type)
    return schema.types if isinstance(schema, inspect.UnionType) else (schema,)
