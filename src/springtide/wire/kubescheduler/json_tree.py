"""A JSON tree that preserves number literals, member order and duplicate keys."""

import json
from typing import Any, Final, NoReturn

import msgspec

from springtide.wire.validation import FieldPath, format_path

# Enough for every integer that a field can hold; Python is slow with much longer ones.
DIGITS_MAX: Final = 40


class SchedulerConfigError(Exception):
    """kube-scheduler would reject the document with the message `text`."""

    def __init__(self, text: str, path: FieldPath = ()) -> None:
        super().__init__(text)
        self.text = text
        self.path = path


class JsonNumber(str):
    """An unparsed number literal."""

    __slots__ = ()


class JsonMembers(list[tuple[str, Any]]):
    """The members of an object in order, including duplicates."""

    __slots__ = ()

    def get(self, name: str) -> Any:
        """Return the last value with this name, or None."""
        return dict(self).get(name)


class StrictErrors(msgspec.Struct):
    """Collects unknown and duplicate fields, which are reported together."""

    errors: list[SchedulerConfigError]

    def add(self, problem: str, path: FieldPath) -> None:
        self.errors.append(SchedulerConfigError(f'{problem} field "{format_path(path)}"', path))


def parse(text: str) -> Any:
    """Parse JSON, using `JsonMembers` for objects and `JsonNumber` for numbers."""
    return json.loads(
        text,
        object_pairs_hook=JsonMembers,
        parse_int=JsonNumber,
        parse_float=JsonNumber,
        parse_constant=_reject_constant,
    )


def _reject_constant(name: str) -> NoReturn:
    """Reject NaN and Infinity, which Python accepts but JSON does not."""
    raise json.JSONDecodeError("Expecting value", name, 0)


def to_plain(node: Any) -> Any:
    match node:
        case JsonMembers():
            return {name: to_plain(value) for name, value in node}
        case JsonNumber():
            return json.loads(node) if len(node) <= DIGITS_MAX else float(node)
        case list():
            return [to_plain(item) for item in node]
        case _:
            return node


def kind_of(node: Any) -> str:
    """Return Go's name for the JSON type of a value."""
    match node:
        case JsonMembers():
            return "object"
        case list():
            return "array"
        case JsonNumber():
            return "number"
        case str():
            return "string"
        case bool():
            return "bool"
        case _:
            return "null"
