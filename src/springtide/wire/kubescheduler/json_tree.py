"""A JSON text as Go's decoder sees it: numbers as written, members in order and repeated."""

import json
from typing import Any, Final, NoReturn

import msgspec

from springtide.wire.validation import FieldPath, format_path

# Enough for every integer that a field can hold; Python is slow with much longer ones.
DIGITS_MAX: Final = 40


class SchedulerConfigError(Exception):
    """A document is refused; `text` is what kube-scheduler says, `path` where."""

    def __init__(self, text: str, path: FieldPath = ()) -> None:
        super().__init__(text)
        self.text = text
        self.path = path


class JsonNumber(str):
    """A JSON number as it was written."""

    __slots__ = ()


class JsonMembers(list[tuple[str, Any]]):
    """The members of a JSON object, in their order and with repeated names."""

    __slots__ = ()

    def get(self, name: str) -> Any:
        """Return the last value of this name, None without one."""
        return dict(self).get(name)


class StrictErrors(msgspec.Struct):
    """Complaints about fields that are unknown or given twice; they are told together."""

    complaints: list[SchedulerConfigError]

    def add(self, what: str, path: FieldPath) -> None:
        """Note one field."""
        self.complaints.append(SchedulerConfigError(f'{what} field "{format_path(path)}"', path))


def parse(text: str) -> Any:
    """Return the JSON text as `Members`, lists, texts, `Number`s, booleans and None."""
    return json.loads(
        text,
        object_pairs_hook=JsonMembers,
        parse_int=JsonNumber,
        parse_float=JsonNumber,
        parse_constant=_reject_constant,
    )


def _reject_constant(name: str) -> NoReturn:
    """Refuse NaN and Infinity, which Python takes for numbers and JSON does not."""
    raise json.JSONDecodeError("Expecting value", name, 0)


def to_plain(node: Any) -> Any:
    """Return a parsed value as plain data."""
    match node:
        case JsonMembers():
            return {name: to_plain(value) for name, value in node}
        case JsonNumber():
            return json.loads(node) if len(node) <= DIGITS_MAX else float(node)
        case list():
            return [to_plain(each) for each in node]
        case _:
            return node


def kind_of(node: Any) -> str:
    """Return what Go calls a JSON value of this kind."""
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
