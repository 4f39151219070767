"""Converts JSON to records like Go's strict decoder, with identical error messages.

The first type mismatch is reported with its Go type; unknown and duplicate fields are collected.
Names are case-sensitive, and null leaves a field unset.
"""

import base64
import binascii
import re
from collections.abc import Callable
from typing import Any, Final, TypeAlias

import msgspec
from msgspec import inspect

from springtide.base.durations import MalformedDurationError, parse_duration_ns
from springtide.model.plugin_arguments import Duration
from springtide.wire.kubescheduler.go_types import EMBEDDED, NAMED_TYPES, go_name, go_type
from springtide.wire.kubescheduler.json_tree import (
    JsonMembers,
    JsonNumber,
    SchedulerConfigError,
    StrictErrors,
    kind_of,
)
from springtide.wire.validation import FieldPath

_INTEGER: Final = re.compile(r"-?[0-9]{1,20}")
_BASE64: Final = re.compile(r"[A-Za-z0-9+/]*={0,2}")
_FLOAT32_MAX: Final = 3.4028235e38
_ZEROS: Final[dict[type, Any]] = {
    inspect.VarTupleType: (),
    inspect.BytesType: b"",
    inspect.BoolType: False,
    inspect.IntType: 0,
    inspect.FloatType: 0.0,
}
# These select the type and are not fields of it.
_META: Final = frozenset({"apiVersion", "kind"})


def read[T](node: Any, record_type: type[T], strict_errors: StrictErrors) -> T:
    """Convert parsed JSON to a record; a type mismatch raises SchedulerConfigError."""
    unmarshaler = _Unmarshaler(strict_errors)
    value = unmarshaler.value(node, inspect.type_info(record_type), _Location())
    if unmarshaler.first_error is not None:
        raise unmarshaler.first_error
    record: T = value
    return record


class _Location(msgspec.Struct, frozen=True, kw_only=True):
    """The current field path, with its Go struct and field names."""

    path: FieldPath = ()
    owner: str = ""
    fields: tuple[str, ...] = ()
    named_type: str = ""

    def field(self, cls: type, name: str) -> _Location:
        owner = go_name(cls).rpartition(".")[2]
        steps = (EMBEDDED[name], name) if name in EMBEDDED else (name,)
        return _Location(
            path=(*self.path, name),
            owner=owner,
            fields=(*self.fields, *steps),
            named_type=NAMED_TYPES.get((cls, name), ""),
        )

    def item(self, index: int) -> _Location:
        return msgspec.structs.replace(self, path=(*self.path, index))


_Read: TypeAlias = Callable[[Any, Any, _Location], Any]


class _Unmarshaler:
    def __init__(self, strict_errors: StrictErrors) -> None:
        self._strict_errors = strict_errors
        self.first_error: SchedulerConfigError | None = None

    def value(self, node: Any, info: inspect.Type, at: _Location) -> Any:
        """Convert a node; null gives the type's zero value."""
        if isinstance(info, inspect.AnyType):
            return node
        if isinstance(info, inspect.UnionType):
            return None if node is None else self.value(node, _pointee(info), at)
        if isinstance(info, inspect.StructType) and info.cls is Duration:
            return self._duration(node, at)
        if node is None:
            return _zero(info)
        readers: dict[type, _Read] = {
            inspect.StructType: self._struct,
            inspect.VarTupleType: self._list,
            inspect.DictType: self._map,
            inspect.BytesType: self._bytes,
        }
        reader: _Read = readers.get(info.__class__, self._scalar)
        return reader(node, info, at)

    def _struct(self, node: Any, info: inspect.StructType, at: _Location) -> Any:
        if not isinstance(node, JsonMembers):
            return self._mismatch(node, info, at)
        fields = {field.encode_name: field for field in info.fields}
        values: dict[str, Any] = {}
        seen: set[str] = set()
        for name, child in node:
            inner = at.field(info.cls, name)
            if name in seen:
                self._strict_errors.add("duplicate", inner.path)
            seen.add(name)
            field = fields.get(name)
            if field is not None:
                values[field.name] = self.value(child, field.type, inner)
            elif at.path or name not in _META:
                self._strict_errors.add("unknown", inner.path)
        return info.cls(**values)

    def _list(self, node: Any, info: inspect.VarTupleType, at: _Location) -> Any:
        if not _is_list(node):
            return self._mismatch(node, info, at)
        return tuple(
            self.value(child, info.item_type, at.item(index)) for index, child in enumerate(node)
        )

    def _map(self, node: Any, info: inspect.DictType, at: _Location) -> Any:
        if not isinstance(node, JsonMembers):
            return self._mismatch(node, info, at)
        return {name: self.value(child, info.value_type, at) for name, child in node}

    def _scalar(self, node: Any, info: inspect.Type, at: _Location) -> Any:
        match info, node:
            case inspect.StrType(), str() if not isinstance(node, JsonNumber):
                return node
            case inspect.BoolType(), bool():
                return node
            case inspect.IntType(ge=ge, le=le), JsonNumber() if _INTEGER.fullmatch(node) and (
                ge or 0
            ) <= int(node) <= (le or 0):
                return int(node)
            case inspect.FloatType(), JsonNumber() if abs(float(node)) <= _FLOAT32_MAX:
                return float(node)
            case inspect.IntType() | inspect.FloatType(), JsonNumber():
                return self._mismatch(node, info, at, actual=f"number {node}")
            case _:
                return self._mismatch(node, info, at)

    def _bytes(self, node: Any, info: inspect.Type, at: _Location) -> Any:
        if not isinstance(node, str) or isinstance(node, JsonNumber):
            return self._mismatch(node, info, at)
        text = node.replace("\r", "").replace("\n", "")
        try:
            return base64.b64decode(text, validate=True)
        except binascii.Error:
            return self._fail(f"illegal base64 data at input byte {_invalid_offset(text)}", at.path)

    def _duration(self, node: Any, at: _Location) -> Any:
        if node is not None and kind_of(node) != "string":
            return self._mismatch(node, inspect.StrType(), at, default=Duration())
        try:
            return Duration(parse_duration_ns(node or ""))
        except MalformedDurationError as error:
            return self._fail(str(error), at.path, default=Duration())

    def _mismatch(
        self, node: Any, info: inspect.Type, at: _Location, *, actual: str = "", default: Any = None
    ) -> Any:
        actual = actual or kind_of(node)
        target = (
            f"Go struct field {at.owner}.{'.'.join(at.fields)} of" if at.owner else "Go value of"
        )
        named_type = at.named_type if isinstance(info, inspect.StrType) else ""
        text = f"json: cannot unmarshal {actual} into {target} type {named_type or go_type(info)}"
        return self._fail(text, at.path, default=_zero(info) if default is None else default)

    def _fail(self, text: str, path: FieldPath, *, default: Any = b"") -> Any:
        """Record the first error and continue, as Go does."""
        if self.first_error is None:
            self.first_error = SchedulerConfigError(text, path)
        return default


def _pointee(info: inspect.UnionType) -> inspect.Type:
    return next(member for member in info.types if not isinstance(member, inspect.NoneType))


def _zero(info: inspect.Type) -> Any:
    if isinstance(info, inspect.StructType):
        zero: Any = info.cls
        return zero()
    return _ZEROS.get(type(info), "")


def _is_list(node: Any) -> bool:
    return isinstance(node, list) and not isinstance(node, JsonMembers)


def _invalid_offset(text: str) -> int:
    """Return the offset of an invalid character, or of an incomplete final quantum."""
    matched = _BASE64.match(text)
    end = matched.end() if matched is not None else 0
    return end if end < len(text) else len(text) // 4 * 4
