"""Decodes DRA's objects, and sets aside the fields that Springtide does not know."""

from collections.abc import Iterator
from functools import cache
from typing import Any

import msgspec
from msgspec import inspect

from springtide.wire.k8s.decode_cache import decode_typed, decode_untyped
from springtide.wire.validation import without_nulls


def decode_device_object[T](raw: bytes | msgspec.Raw, decoder: msgspec.json.Decoder[T]) -> T:
    """Decode an object of `dra_schema` with its `unknown_fields`, or raise MalformedObjectError."""
    try:
        return decoder.decode(raw)
    except msgspec.ValidationError:
        value = without_nulls(decode_untyped(raw))
    if paths := remove_unknown(value, decoder.type):
        assert isinstance(value, dict)
        value["unknownFields"] = paths
    return decode_typed(msgspec.json.encode(value), decoder)


def remove_unknown(value: object, schema: Any, path: str = "") -> tuple[str, ...]:
    """Remove the fields that the closed levels of a schema lack from a value, and return their paths."""
    return tuple(found.removeprefix(".") for found in _remove(value, _type_info(schema), path))


@cache
def _type_info(schema: Any) -> inspect.Type:
    return inspect.type_info(schema)


def _remove(value: object, info: inspect.Type, path: str) -> Iterator[str]:
    match info, value:
        case inspect.UnionType(types=options), _:
            for option in options:
                yield from _remove(value, option, path)
        case inspect.VarTupleType(item_type=entry_info), list() as entries:
            for index, entry in enumerate(entries):
                yield from _remove(entry, entry_info, f"{path}[{index}]")
        case inspect.DictType(value_type=entry_info), dict() as by_name:
            for name, entry in by_name.items():
                yield from _remove(entry, entry_info, f'{path}["{name}"]')
        case inspect.StructType() as struct, dict() as fields:
            known = {field.encode_name: field.type for field in struct.fields}
            for name in list(fields):
                if name in known:
                    yield from _remove(fields[name], known[name], f"{path}.{name}")
                elif struct.forbid_unknown_fields:
                    del fields[name]
                    yield f"{path}.{name}"
