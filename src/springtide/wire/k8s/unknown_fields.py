"""Sets aside the fields that a closed struct lacks, so that the rest of an object is still read.

A struct is closed, with `forbid_unknown_fields`, if a field of a later release could change an
answer. The paths of such fields go to the nearest struct above them that has `unknown_fields`.
Without such a struct, they remain an error.
"""

from functools import cache
from typing import Any, Final

from msgspec import inspect

from springtide.wire.validation import FieldPath, MapKey, format_path

_CARRIER: Final = "unknownFields"


def set_aside(value: object, schema: Any, found: list[str] | None) -> None:
    """Remove the unknown fields from a value of this type. `found` stands for a struct above it."""
    _visit(value, _type_info(schema), (), found)


@cache
def _type_info(schema: Any) -> inspect.Type:
    return inspect.type_info(schema)


def _visit(value: object, info: inspect.Type, path: FieldPath, found: list[str] | None) -> None:
    match info, value:
        case inspect.UnionType(types=options), _:
            for option in options:
                _visit(value, option, path, found)
        case inspect.VarTupleType(item_type=entry_info), list() as entries:
            for index, entry in enumerate(entries):
                _visit(entry, entry_info, (*path, index), found)
        case inspect.DictType(value_type=entry_info), dict() as by_name:
            for name, entry in by_name.items():
                _visit(entry, entry_info, (*path, MapKey(name)), found)
        case inspect.StructType() as struct, dict() as fields:
            _visit_struct(fields, struct, path, found)
        case _:
            pass


def _visit_struct(
    fields: dict[str, Any], struct: inspect.StructType, path: FieldPath, found: list[str] | None
) -> None:
    known = {field.encode_name: field.type for field in struct.fields}
    names = [name for name in fields if name != struct.tag_field]
    if _CARRIER in known:
        path, found = (), []
        fields[_CARRIER] = found
    for name in names:
        if name in known:
            _visit(fields[name], known[name], (*path, name), found)
        elif struct.forbid_unknown_fields and found is not None:
            del fields[name]
            found.append(format_path((*path, name)))
