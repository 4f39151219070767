"""Typed access to untyped objects, with the path of every value for error messages."""

import re
from collections.abc import Iterable
from functools import cache
from typing import Any, Final

import msgspec

from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import schema
from springtide.wire.k8s.decode_cache import decode_untyped, parse_resources
from springtide.wire.validation import to_object_error, without_nulls

_STEP: Final = re.compile(r'\["([^"]+)"\]|\[(name=[^\]]+)\]|([^.\[]+)')
ROOT: Final = "$"
"""The first step of a path that starts at the whole object, and not at a role's entry."""


class When(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A test that a field is set, or has one of `values`; None matches an omitted last field.

    With `unlike`, the field must be set to something that this expression does not match.
    """

    path: str
    values: tuple[str | None, ...] = ()
    unlike: str = ""


class Field(msgspec.Struct, frozen=True):
    """A value, None if it is absent. Accessors raise MalformedObjectError for a wrong type."""

    value: Any
    path: str = ""

    def __getitem__(self, path: str) -> Field:
        """Return the field at a relative path; the empty path is always absent."""
        field = self if path else Field(None)
        for key in steps(path):
            if key.startswith("name="):
                named = (item for item in field.entries() if item["name"].value == key[5:])
                field = next(named, Field(None, field.path))
            else:
                field = Field(field.mapping().get(key), join(field.path, key))
        return field

    def select(self, path: str) -> list[Field]:
        """Return the fields that exist at a path, which may contain `*`."""
        before, star, after = path.partition(".*")
        field = self[before] if before else self
        if field.value is None:
            return []
        if not star:
            return [field]
        return [match for entry in field.entries() for match in entry.select(after)]

    def entries(self) -> list[Field]:
        """Return the entries of a list, or the values of a map in the order of their keys."""
        if isinstance(self.value, dict):
            return [Field(self.value[key], join(self.path, key)) for key in sorted(self.value)]
        items: list[Any] = self.typed(list, [])
        return [Field(item, f"{self.path}[{index}]") for index, item in enumerate(items)]

    def passes(self, test: When) -> bool:
        """Return whether the test passes for any field that it selects."""
        if test.unlike:
            values = (str(field.value) for field in self.select(test.path))
            return not all(re.fullmatch(test.unlike, value) for value in values)
        if None in test.values:
            parent, _, key = test.path.rpartition(".")
            return any(field[key].value in test.values for field in self.select(parent))
        return any(
            field.value in test.values if test.values else field.value not in (False, "false")
            for field in self.select(test.path)
        )

    def typed[T](self, expected: type[T], default: T) -> T:
        """Return the value as this type."""
        try:
            return default if self.value is None else msgspec.convert(self.value, expected)
        except msgspec.ValidationError as error:
            raise to_object_error(error, self.value).within(self.path) from error

    def mapping(self) -> dict[str, Any]:
        """Return the value as a map."""
        return self.value if isinstance(self.value, dict) else self.typed(dict, {})

    def text(self) -> str:
        """Return the value as a string."""
        return self.typed(str, "")

    def count(self, default: int) -> int:
        """Return the value as a non-negative integer."""
        number = self.typed(int, default)
        if number < 0:
            raise MalformedObjectError(self.path, f"{number} is negative; use 0 or more.")
        return number

    def requirements(self) -> dict[str, Any]:
        """Return the value as a container's `resources`, after validating its quantities."""
        requirements = self.typed(schema.ResourceRequirements, schema.ResourceRequirements())
        parse_resources(requirements.requests or {}, f"{self.path}.requests")
        parse_resources(requirements.limits or {}, f"{self.path}.limits")
        return self.mapping()


def to_field(resource: schema.CustomResource) -> Field:
    """Return the root of a custom resource."""
    metadata = {key: getattr(resource.metadata, key) for key in ("name", "labels", "annotations")}
    parts = (("spec", resource.spec), ("status", resource.status))
    try:
        body = {key: without_nulls(decode_untyped(raw)) for key, raw in parts if raw}
    except (RecursionError, msgspec.ValidationError) as error:
        raise MalformedObjectError("spec", f"cannot be decoded ({error}); correct it.") from error
    return Field({"metadata": metadata, **body})


def merge(base: Any, patch: Any) -> Any:
    """Apply a strategic merge patch: maps merge by key, and lists of named entries by name."""
    if isinstance(base, dict) and isinstance(patch, dict):
        return base | {key: merge(base.get(key), value) for key, value in patch.items()}
    if isinstance(base, list) and isinstance(patch, list) and _are_named((*base, *patch)):
        old, new = ({entry["name"]: entry for entry in entries} for entries in (base, patch))
        return list(merge(old, new).values())
    return base if patch is None else patch


def nest(path: str, value: object) -> Any:
    """Return a patch that sets one field."""
    for key in reversed(steps(path)):
        value = {key: value}
    return value


@cache
def steps(path: str) -> tuple[str, ...]:
    """Return the keys of a path."""
    return tuple(map("".join, _STEP.findall(path)))


def _are_named(entries: Iterable[object]) -> bool:
    return all(isinstance(entry, dict) and isinstance(entry.get("name"), str) for entry in entries)


def join(path: str, key: str) -> str:
    """Return the path of a key below another path."""
    if key == ROOT:
        return ""
    return f"{path}.{key}".lstrip(".") if key.isidentifier() else f'{path}["{key}"]'
