"""Parses YAML to plain data with line numbers, giving the same JSON as kubectl.

libyaml produces the events, which this module and `yaml_scalars` interpret. As in kubectl, merge
keys apply in document order. Unless the caller collects them, a duplicate key is an error.

PyYAML is imported on first use: it is slow to import, and JSON and simple YAML do not need it.
"""

import base64
import binascii
import math
from collections.abc import Iterator
from typing import TYPE_CHECKING, Final, Protocol

from msgspec import Struct

from springtide.wire.errors import MalformedDocumentError
from springtide.wire.yaml_scalars import Scalar, as_json, as_key, resolve_scalar
from springtide.wire.yaml_size import ALL_SEPARATORS, has_more_values

if TYPE_CHECKING:
    import yaml

DEPTH_MAX: Final = 200
NODES_MAX: Final = 10_000_000
DOCUMENTS_MAX: Final = 1_000_000
ALIAS_BYTES_MAX: Final = 32 << 20
"""How much aliases may add to the input: each value counts `_VALUE_BYTES`, plus its text."""
_VALUE_BYTES: Final = 16

Plain = Scalar | dict[str, "Plain"] | list["Plain"]

_TAG: Final = "tag:yaml.org,2002:"
_MERGE: Final = "<<"
_RENDER: Final = "If this is a template, render it first, for example with `helm template`."


class YamlLimits(Struct, kw_only=True):
    """Limits on parsing. `alias_bytes` is used up, so several streams can share one budget."""

    depth: int = DEPTH_MAX
    alias_bytes: int = ALIAS_BYTES_MAX


class LineMap(Protocol):
    """The line numbers of a document."""

    @property
    def line(self) -> int:
        """Return the line where the document starts."""
        ...

    def line_of(self, path: tuple[str | int, ...]) -> int:
        """Return the line of the field at this path, or of the nearest enclosing field."""
        ...


class YamlDocument(Struct, frozen=True, kw_only=True):
    """One document: its data, the line where it starts, and the lines of its fields."""

    value: Plain
    line: int
    lines: dict[tuple[int, str | int], int]

    def line_of(self, path: tuple[str | int, ...]) -> int:
        """Return the line of the field at this path, or of the nearest enclosing field."""
        line, value = self.line, self.value
        for step in path:
            line = self.lines.get((id(value), step), line)
            if isinstance(value, dict) and isinstance(step, str):
                value = value.get(step)
            elif isinstance(value, list) and isinstance(step, int) and step < len(value):
                value = value[step]
            else:
                break
        return line


DuplicateKeys = list[tuple[str, int]]
"""Duplicate keys, each with the line of its repetition."""


def load_documents(
    data: bytes,
    source: str,
    *,
    repeated: DuplicateKeys | None = None,
    limits: YamlLimits | None = None,
) -> list[YamlDocument]:
    """Return the non-empty documents of a stream, or raise MalformedDocumentError.

    If `repeated` is given, duplicate keys are appended to it and the last value wins.
    """
    import yaml  # noqa: PLC0415

    check_size(data, source, ALL_SEPARATORS)
    try:
        documents = _documents(data, source, repeated, limits or YamlLimits())
        return [document for document in documents if document.value is not None]
    except yaml.reader.ReaderError as error:
        line = data[: error.position].count(b"\n") + 1
        reason = f"invalid YAML: {error.reason}."
        raise _malformed(source, line, reason, "Save the file as UTF-8.") from error
    except yaml.MarkedYAMLError as error:
        raise _not_yaml(error, data, source) from error


def check_size(data: bytes, source: str, separators: bytes) -> None:
    """Raise MalformedDocumentError for too many documents, or values after these separators."""
    if data.count(b"\n---") > DOCUMENTS_MAX:
        raise _too_many(source, 1, f"{DOCUMENTS_MAX:,} documents")
    if has_more_values(data, NODES_MAX, separators):
        raise _too_many(source, 1, f"{NODES_MAX:,} values")


def _documents(
    data: bytes, source: str, repeated: DuplicateKeys | None, limits: YamlLimits
) -> Iterator[YamlDocument]:
    import yaml  # noqa: PLC0415

    builder = _Builder(source, repeated, limits)
    for event in yaml.parse(data, Loader=getattr(yaml, "CSafeLoader", yaml.SafeLoader)):
        assert event.start_mark is not None
        line = event.start_mark.line + 1
        match event:
            case yaml.ScalarEvent():
                builder.add_scalar(event, line)
            case yaml.MappingStartEvent():
                builder.enter({}, event.anchor, line)
            case yaml.SequenceStartEvent():
                builder.enter([], event.anchor, line)
            case yaml.CollectionEndEvent():
                builder.leave()
            case yaml.AliasEvent():
                assert event.anchor is not None
                builder.add_alias(event.anchor, line)
            case yaml.DocumentEndEvent():
                yield builder.document()
                builder = _Builder(source, repeated, limits)
            case _:
                pass


class _Frame(Struct, kw_only=True):
    """A map or list that is still open."""

    value: dict[str, Plain] | list[Plain]
    line: int
    size_before: int
    height: int = 1
    anchor: str | None = None
    key: str | None = None
    is_merging: bool = False
    keys: set[str] = set()


class _Builder:
    """Builds one document from its events, without recursion."""

    def __init__(self, source: str, repeated: DuplicateKeys | None, limits: YamlLimits) -> None:
        self._source = source
        self._repeated = repeated
        self._open: list[_Frame] = []
        self._limits = limits
        # The value, its expanded size and its height; None while it is still open.
        self._anchors: dict[str, tuple[Plain, int, int] | None] = {}
        self._lines: dict[tuple[int, str | int], int] = {}
        self._size = 0
        self._root: Plain = None
        self._line = 0

    def document(self) -> YamlDocument:
        return YamlDocument(value=self._root, line=self._line, lines=self._lines)

    def enter(self, value: dict[str, Plain] | list[Plain], anchor: str | None, line: int) -> None:
        self._nest(1, line)
        if anchor is not None:
            self._anchors[anchor] = None
        self._open.append(_Frame(value=value, line=line, size_before=self._size, anchor=anchor))
        self._size += _VALUE_BYTES

    def leave(self) -> None:
        frame = self._open.pop()
        if frame.anchor is not None:
            size = self._size - frame.size_before
            self._anchors[frame.anchor] = (frame.value, size, frame.height)
        self._nest(frame.height, frame.line)
        self._put(frame.value, frame.line)

    def _nest(self, height: int, line: int) -> None:
        """Account for a value of this many levels inside the open collections."""
        if len(self._open) + height > self._limits.depth:
            reason = f"maps and lists are nested more than {self._limits.depth} deep."
            raise _malformed(self._source, line, reason, "Flatten the document.")
        if self._open:
            self._open[-1].height = max(self._open[-1].height, height + 1)

    def add_alias(self, anchor: str, line: int) -> None:
        if anchor not in self._anchors:
            reason = f'the alias "*{anchor}" refers to an undefined anchor.'
            raise _malformed(self._source, line, reason, f'Define "&{anchor}" first.')
        anchored = self._anchors[anchor]
        if anchored is None:
            reason = f'the value of the anchor "{anchor}" contains itself.'
            raise _malformed(self._source, line, reason, "Remove the recursive alias.")
        value, size, height = anchored
        if size > self._limits.alias_bytes:
            limit = f"{ALIAS_BYTES_MAX >> 20} MiB"
            reason = f"aliases expand the input by more than {limit}."
            raise _malformed(
                self._source, line, reason, "Use fewer aliases, or convert it to JSON."
            )
        self._limits.alias_bytes -= size
        self._size += size
        self._nest(height, line)
        self._put(value, line)

    def add_scalar(self, event: yaml.ScalarEvent, line: int) -> None:
        size = _VALUE_BYTES + len(event.value.encode())
        self._size += size
        is_key = self._expects_key()
        if is_key and event.value == _MERGE and event.implicit[0]:
            self._open[-1].is_merging = True
            return
        value = self._scalar(event, line)
        if event.anchor is not None:
            self._anchors[event.anchor] = (value, size, 0)
        self._put(value, line)

    def _expects_key(self) -> bool:
        if not self._open:
            return False
        frame = self._open[-1]
        return isinstance(frame.value, dict) and frame.key is None and not frame.is_merging

    def _put(self, value: Plain, line: int) -> None:
        # Stray quotes in plain scalars can hide values from `check_size`.
        if len(self._lines) > NODES_MAX:
            raise _too_many(self._source, line, f"{NODES_MAX:,} values")
        if not self._open:
            self._root, self._line = _in_json(value), line
            return
        frame = self._open[-1]
        if isinstance(frame.value, list):
            self._lines[id(frame.value), len(frame.value)] = line
            frame.value.append(_in_json(value))
        elif frame.is_merging:
            self._merge(frame.value, value, line)
            frame.is_merging = False
        elif frame.key is None:
            self._open_key(frame, value, line)
        else:
            frame.value[frame.key] = _in_json(value)
            frame.key = None

    def _open_key(self, frame: _Frame, value: Plain, line: int) -> None:
        key = None if isinstance(value, dict | list) else as_key(value)
        if key is None:
            reason = "a key must be a string or a number."
            remedy = _RENDER if isinstance(value, dict) else "Put the key in quotes."
            raise _malformed(self._source, line, reason, remedy)
        if key in frame.keys and self._repeated is not None:
            self._repeated.append((key, line))
        elif key in frame.keys:
            first = self._lines[id(frame.value), key]
            reason = f'duplicate key "{key}", first defined on line {first}.'
            is_appended = key == "apiVersion" and len(self._open) == 1
            remedy = 'Put a line "---" between documents.' if is_appended else "Remove one of them."
            raise _malformed(self._source, line, reason, remedy)
        frame.keys.add(key)
        frame.key = key
        self._lines[id(frame.value), key] = line

    def _merge(self, into: dict[str, Plain], value: Plain, line: int) -> None:
        # Earlier maps take precedence, so apply them last.
        for mapping in reversed(value) if isinstance(value, list) else [value]:
            if not isinstance(mapping, dict):
                reason = 'the merge key "<<" takes a map or a list of maps.'
                raise _malformed(self._source, line, reason, "Use an alias of a map.")
            into.update(mapping)
            for key in mapping:
                self._lines[id(into), key] = self._lines.get((id(mapping), key), line)

    def _scalar(self, event: yaml.ScalarEvent, line: int) -> Scalar:
        tag = (event.tag or "").removeprefix(_TAG)
        # libyaml calls a scalar with the bare tag "!" implicit, but it is a string.
        value = _resolve(event.value, tag=tag, is_plain=event.implicit[0] and not tag)
        if isinstance(value, _TypeMismatch):
            reason = f'"{event.value}" is not {value.expected}.'
            raise _malformed(self._source, line, reason, "Correct the value, or put it in quotes.")
        return value


class _TypeMismatch(Struct, frozen=True):
    expected: str


def _in_json(value: Plain) -> Plain:
    return value if isinstance(value, dict | list) else as_json(value)


def _resolve(text: str, *, tag: str, is_plain: bool) -> Scalar | _TypeMismatch:
    if is_plain:
        value = resolve_scalar(text)
        is_finite = not isinstance(value, float) or math.isfinite(value)
        return value if is_finite else _TypeMismatch("a finite number")
    match tag:
        case "int" | "float" | "bool" | "null":
            return _tagged(resolve_scalar(text), tag)
        case "binary":
            return _decode_base64(text)
        case _:
            return text


def _tagged(value: Scalar, tag: str) -> Scalar | _TypeMismatch:
    is_number = isinstance(value, int | float) and not isinstance(value, bool)
    match tag:
        case "int":
            return value if is_number else _TypeMismatch("an integer")
        case "float":
            return value if is_number else _TypeMismatch("a number")
        case "bool":
            return value if isinstance(value, bool) else _TypeMismatch("true or false")
        case _:
            return None if value is None else _TypeMismatch("null")


def _decode_base64(text: str) -> str | _TypeMismatch:
    try:
        return base64.b64decode("".join(text.split()), validate=True).decode()
    except binascii.Error, UnicodeDecodeError:
        return _TypeMismatch("base64-encoded UTF-8")


def _not_yaml(error: yaml.MarkedYAMLError, data: bytes, source: str) -> MalformedDocumentError:
    mark = error.problem_mark or error.context_mark
    line = mark.line + 1 if mark is not None else 1
    lines = data.splitlines()
    text = lines[line - 1] if line <= len(lines) else b""
    indent = text[: len(text) - len(text.lstrip())]
    remedy = (
        "Indent with spaces instead of tabs."
        if b"\t" in indent
        else "Correct the indentation, quotes and brackets there."
    )
    if "\xa0".encode() in b"".join(lines[max(0, line - 2) : line]):
        remedy = "Replace the no-break spaces in or above this line with spaces."
    elif b"{{" in text:
        remedy = _RENDER
    return _malformed(source, line, f"invalid YAML: {error.problem}.", remedy)


def _too_many(source: str, line: int, limit: str) -> MalformedDocumentError:
    reason = f"the YAML has more than {limit}."
    return _malformed(source, line, reason, "Split it, or convert it to JSON.")


def _malformed(source: str, line: int, reason: str, remedy: str) -> MalformedDocumentError:
    return MalformedDocumentError(source, line=line, reason=reason, remedy=remedy)
