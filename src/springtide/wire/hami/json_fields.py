"""Decodes JSON annotations with the semantics of HAMi's Go decoder.

Keys are case-insensitive, unknown keys are ignored, and missing or null fields have their zero
value. Integers may not have a fraction or exponent. Where HAMi would use a partial document or
crash, decoding raises `MalformedAnnotationError` with the field path.
"""

from collections.abc import Iterator, Mapping
from typing import Final

import msgspec

from springtide.wire.hami.errors import MalformedAnnotationError
from springtide.wire.hami.numbers import INT32_MAX, INT64_MAX, quoted

_NAMES: Final = {str: "a string", bool: "a boolean", int: "an integer", float: "a number"}


class JsonFields:
    """Typed, case-insensitive access to a JSON object; absent fields are zero values."""

    __slots__ = ("_prefix", "_values")

    def __init__(self, value: object, path: str) -> None:
        if not isinstance(value, dict):
            raise MalformedAnnotationError(f"{path} is {describe_value(value)}, not an object")
        self._values: Mapping[str, object] = {key.lower(): item for key, item in value.items()}
        self._prefix = path

    def has(self, name: str) -> bool:
        """Return whether the field is present and not null."""
        return self._values.get(name.lower()) is not None

    def text(self, name: str) -> str:
        value = self._value(name)
        return "" if value is None else self._checked(name, value, str)

    def as_text(self, name: str) -> str:
        """Return a free-form string, a number without its fraction, or else an empty string."""
        value = self._value(name)
        if isinstance(value, int | float) and not isinstance(value, bool):
            return str(int(value))
        return value if isinstance(value, str) else ""

    def texts(self, name: str) -> tuple[tuple[str, str], ...]:
        """Return an object of strings as sorted pairs, preserving the case of its keys."""
        fields, value = self.nested(name), self._value(name)
        keys = sorted(value) if isinstance(value, dict) else []
        return tuple((key, fields.text(key)) for key in keys)

    def flag(self, name: str) -> bool:
        value = self._value(name)
        return False if value is None else self._checked(name, value, bool)

    def int32(self, name: str) -> int:
        return self._number(name, minimum=-INT32_MAX - 1, maximum=INT32_MAX)

    def integer(self, name: str) -> int:
        return self._number(name, minimum=-INT64_MAX - 1, maximum=INT64_MAX)

    def unsigned(self, name: str) -> int:
        return self._number(name, minimum=0, maximum=2 * INT64_MAX + 1)

    def integer_or_none(self, name: str) -> int | None:
        """Return an integer from a free-form field, or None for any other value."""
        match self._value(name):
            case bool():
                return None
            case int() as number:
                return number
            case float() as number if number.is_integer():
                return int(number)
            case _:
                return None

    def elements(self, name: str) -> Iterator[JsonFields]:
        value = self._value(name)
        if value is not None:
            yield from elements(value, self._path(name))

    def nested(self, name: str) -> JsonFields:
        value = self._value(name)
        return JsonFields({} if value is None else value, self._path(name))

    def numbers(self, name: str) -> tuple[tuple[str, int], ...]:
        """Return a map of integers as sorted pairs, preserving the case of keys."""
        value = self._value(name)
        if value is None:
            return ()
        if not isinstance(value, dict):
            raise MalformedAnnotationError(
                f"{self._path(name)} is {describe_value(value)}, not an object"
            )
        return tuple(sorted((key, self._pair(name, key, item)) for key, item in value.items()))

    def require_list(self, name: str) -> None:
        """Raise MalformedAnnotationError unless the field is a list or absent."""
        value = self._value(name)
        if value is not None and not isinstance(value, list):
            raise MalformedAnnotationError(
                f"{self._path(name)} is {describe_value(value)}, not a list"
            )

    def _pair(self, name: str, key: str, value: object) -> int:
        return (
            0
            if value is None
            else require_integer(value, f"{self._path(name)}.{key}", maximum=INT64_MAX)
        )

    def _value(self, name: str) -> object:
        return self._values.get(name.lower())

    def _path(self, name: str) -> str:
        return f"{self._prefix}.{name}"

    def _number(self, name: str, *, minimum: int, maximum: int) -> int:
        value = self._value(name)
        if value is None:
            return 0
        return require_integer(value, self._path(name), minimum=minimum, maximum=maximum)

    def _checked[KindT: (str, bool)](self, name: str, value: object, kind: type[KindT]) -> KindT:
        if not isinstance(value, kind):
            raise MalformedAnnotationError(
                f"{self._path(name)} is {describe_value(value)}, not {_NAMES[kind]}"
            )
        return value


def parse(text: str) -> object:
    """Parse one JSON document, or raise MalformedAnnotationError."""
    try:
        return msgspec.json.decode(text)
    except msgspec.DecodeError as error:
        raise MalformedAnnotationError(f"not a JSON document: {error}") from error


def elements(value: object, path: str) -> Iterator[JsonFields]:
    """Yield the objects of a list; a null element is an error."""
    if not isinstance(value, list):
        raise MalformedAnnotationError(
            f"{path or 'the document'} is {describe_value(value)}, not a list"
        )
    for position, item in enumerate(value):
        yield JsonFields(item, f"{path}[{position}]")


def require_integer(value: object, path: str, *, maximum: int, minimum: int | None = None) -> int:
    """Return an integer within the bounds, or raise MalformedAnnotationError."""
    if isinstance(value, bool) or not isinstance(value, int):
        raise MalformedAnnotationError(f"{path} is {describe_value(value)}, not {_NAMES[int]}")
    low = -maximum - 1 if minimum is None else minimum
    if not low <= value <= maximum:
        raise MalformedAnnotationError(f"{path} is {value}, outside {low} to {maximum}")
    return value


def describe_value(value: object) -> str:
    """Describe a JSON value for an error message."""
    match value:
        case None:
            return "null"
        case bool():
            return "true" if value else "false"
        case str():
            return f"the string {quoted(value[:40])}"
        case int() | float():
            return f"the number {value!r}"
        case list():
            return "a list"
        case _:
            return "an object"
