"""Fast conversion of block-style YAML, as kubectl prints it, to JSON.

A cluster dump repeats the same blocks thousands of times. The text is split by indentation and each
distinct entry is converted once. Only `key: word` and `key:` before a nested block are interpreted
here; any other fragment goes to the full parser in `yaml`. A split inside a quoted scalar or a flow
collection leaves a fragment that does not parse. Then, as for aliases and errors, the full parser
reads the whole stream, so both always give the same result.

The objects of a running cluster differ in names, times and addresses, so few of their blocks are
equal. An item of a List is therefore converted by its shape, which other items share: its text with
a blank for the scalar of each `key: word`.
"""

import math
import re
from collections.abc import Iterable, Iterator
from functools import cache, cached_property, lru_cache
from itertools import accumulate, batched, pairwise
from typing import Final

from msgspec import Struct
from msgspec.json import encode

from springtide.base.patterns import lazy_pattern
from springtide.wire import yaml
from springtide.wire.errors import MalformedDocumentError
from springtide.wire.yaml_scalars import as_json, resolve_scalar
from springtide.wire.yaml_size import FLOW_SEPARATORS

_CACHE_ENTRIES: Final = 8192
_CACHED_BYTES_MAX: Final = 4096
_INDENT_MAX: Final = 48
_PART_ITEMS: Final = 256
# Each column can open a map and a list.
_FRAGMENT_DEPTH_MAX: Final = yaml.DEPTH_MAX - 2 * (_INDENT_MAX + 1)
_FRAGMENT_BYTES_MAX: Final = 2 * yaml.NODES_MAX
"""A larger fragment may have too many values, and would then be parsed twice to report that."""

_WORD: Final = rb"[\w./][!-~]{0,500}"
_KEY: Final = rb"%s:[ \n]" % _WORD
_SCALAR: Final = rb'%s+(?<!:)|"[ !#-\[\]-~]*+"' % _WORD
_BLANK: Final = b"\0"
"""Stands for a scalar in an object's shape. Neither YAML nor JSON may contain this character."""
_LAST_SCALAR: Final = lazy_pattern(rb": (%s)\n" % _SCALAR)
_SCALAR_ENTRY: Final = re.compile(rb" *(%s): (%s|%s)\n" % (_WORD, _SCALAR, _BLANK))
_BLOCK_ENTRY: Final = re.compile(rb" *(%s):\n(?= *(?:- |%s))" % (_WORD, _KEY))
_MAP_ITEM: Final = re.compile(rb" *- %s" % _KEY)
_ENTRY_START: Final = re.compile(rb"""( *)(?:(- )|[\w./"'])""")
_LIST_START: Final = b"apiVersion: v1\nitems:"
_COMMENTS: Final = re.compile(rb"(?>(?:#[ -~]*)?\n)*+")
# Other line breaks and the byte order mark change what a column is.
_LAYOUT_CHARACTERS: Final = tuple(char.encode() for char in "\r\x85\u2028\u2029\ufeff")


class LazyLines:
    """The line numbers of a document, computed only when an error message needs one."""

    def __init__(self, text: bytes, line: int) -> None:
        self._text = text
        self.line = line

    def line_of(self, path: tuple[str | int, ...]) -> int:
        """Return the line of the field at this path, or of the nearest enclosing field."""
        try:
            return self.line + self._document.line_of(path) - 1
        except MalformedDocumentError:
            return self.line  # Some JSON is not YAML, such as an object that repeats a key.

    @cached_property
    def _document(self) -> yaml.YamlDocument:
        return yaml.load_documents(self._text, "")[0]


class ConvertedDocument(Struct, frozen=True, kw_only=True):
    """A document as JSON, or one part of a long List, whose items are numbered from `first_item`."""

    json: bytes
    lines: yaml.LineMap
    first_item: int = 0


class _NeedsFullParserError(Exception):
    """The stream cannot be converted fragment by fragment."""


def to_json(
    data: bytes, source: str, limits: yaml.YamlLimits, repeated: yaml.DuplicateKeys | None = None
) -> Iterable[ConvertedDocument]:
    """Return the documents of a YAML stream as JSON, or raise MalformedDocumentError."""
    # Flow collections go to the full parser even if the text around them does not.
    yaml.check_size(data, source, FLOW_SEPARATORS)
    try:
        return list(_documents(data))
    except _NeedsFullParserError, MalformedDocumentError:
        pass
    documents = yaml.load_documents(data, source, repeated=repeated, limits=limits)
    return (ConvertedDocument(json=encode(doc.value), lines=doc) for doc in documents)


def _documents(data: bytes) -> Iterator[ConvertedDocument]:
    data = data.replace(b"\r\n", b"\n")
    if _BLANK in data or any(char in data for char in _LAYOUT_CHARACTERS):
        raise _NeedsFullParserError
    parts = re.split(rb"---\n(?<![^\n]---\n)", data)
    first_lines = accumulate((part.count(b"\n") + 1 for part in parts[:-1]), initial=1)
    for part, line in zip(parts, first_lines, strict=True):
        comments = _COMMENTS.match(part)
        assert comments is not None
        if text := part[comments.end() :]:
            if not _ENTRY_START.match(text):
                raise _NeedsFullParserError
            yield from _document(text, LazyLines(text, line + comments[0].count(b"\n")))


def _document(text: bytes, lines: LazyLines) -> Iterator[ConvertedDocument]:
    """Convert a document. A long List becomes many short ones, which take less memory to decode."""
    offsets = _item_offsets(text)
    if not offsets:
        yield ConvertedDocument(json=_block(text), lines=lines)
        return
    template = _block(b"%s %s\n%s" % (_LIST_START, _BLANK, text[offsets[-1] :]))
    for index, spans in enumerate(batched(pairwise(offsets), _PART_ITEMS, strict=False)):
        items = b",".join([_item(text[start:end]) for start, end in spans])
        part = template.replace(_BLANK, b"[%s]" % items)
        yield ConvertedDocument(json=part, lines=lines, first_item=index * _PART_ITEMS)


def _item_offsets(text: bytes) -> list[int]:
    """Return where each item starts and where the last ends, if kubectl printed this List."""
    if not text.startswith(_LIST_START + b"\n- "):
        return []
    offsets = []
    for boundary in _boundaries(0, is_list=True).finditer(text, len(_LIST_START)):
        offsets.append(boundary.start() + 1)
        if boundary.lastindex is None:
            break
    return offsets if text.startswith(b"kind: List\n", offsets[-1]) else []


def _item(text: bytes) -> bytes:
    """Convert the shape of a List's item, and fill its blanks."""
    pieces = _LAST_SCALAR.split(text)
    shape = (b": %s\n" % _BLANK).join(pieces[::2])
    try:
        _, template = _entry(shape)
        pieces[1::2] = map(_scalar, pieces[1::2])
    except _NeedsFullParserError:
        # What looks like a scalar may be inside a longer one, such as a ConfigMap's file.
        _, item = _entry(text)
        return item
    pieces[::2] = template.split(_BLANK)
    return b"".join(pieces)


def _block(text: bytes) -> bytes:
    """Convert a map or a list that starts in the first line."""
    first = _ENTRY_START.match(text)
    assert first is not None
    indent, is_list = len(first[1]), bool(first[2])
    if indent > _INDENT_MAX:
        return encode(_parse(text))
    starts = [0]
    for boundary in _boundaries(indent, is_list=is_list).finditer(text):
        if boundary.lastindex is None:
            return encode(_parse(text))
        starts.append(boundary.start() + 1)
    entries = [_entry(text[start:end]) for start, end in pairwise([*starts, len(text)])]
    if is_list:
        return b"[%s]" % b",".join([value for _, value in entries])
    if len(dict(entries)) < len(entries):
        raise _NeedsFullParserError
    return b"{%s}" % b",".join(map(b":".join, entries))


@cache
def _boundaries(indent: int, *, is_list: bool) -> re.Pattern[bytes]:
    """Return a pattern for lines that end an entry; its group matches if a sibling starts there."""
    # A list may have the same indentation as its key.
    nested, sibling = (rb" ", rb"- ") if is_list else (rb"(?: |- )", rb"""[\w./"']""")
    spaces = b" " * indent
    return re.compile(rb"\n(?!%s%s)(?:(%s%s)| *+[^\n#])" % (spaces, nested, spaces, sibling))


def _entry(text: bytes) -> tuple[bytes, bytes]:
    """Return the key and the value of an entry as JSON; a list item has an empty key."""
    return _cached_entry(text) if len(text) < _CACHED_BYTES_MAX else _convert_entry(text)


def _convert_entry(text: bytes) -> tuple[bytes, bytes]:
    if (match := _SCALAR_ENTRY.fullmatch(text)) and (key := _string(match[1])):
        return key, _scalar(match[2])
    if (match := _BLOCK_ENTRY.match(text)) and (key := _string(match[1])):
        return key, _block(text[match.end() :])
    if _MAP_ITEM.match(text):
        return b"", _block(text.replace(b"-", b" ", 1))
    match _parse(text):
        case [item]:
            return b"", encode(item)
        case dict(entries) if len(entries) == 1:
            name, item = entries.popitem()
            return encode(name), encode(item)
        case _:
            raise _NeedsFullParserError


_cached_entry: Final = lru_cache(maxsize=_CACHE_ENTRIES)(_convert_entry)


def _string(token: bytes) -> bytes | None:
    """Return a plain scalar as JSON if it is a string."""
    value = resolve_scalar(token.decode())
    return encode(value) if isinstance(value, str) else None


@lru_cache(maxsize=_CACHE_ENTRIES)
def _scalar(token: bytes) -> bytes:
    """Return a scalar as JSON. A blank stays a blank."""
    if token.startswith((b'"', _BLANK)):
        return token
    value = resolve_scalar(token.decode())
    if isinstance(value, float) and not math.isfinite(value):
        raise _NeedsFullParserError
    return encode(as_json(value))


def _parse(text: bytes) -> yaml.Plain:
    if len(text) > _FRAGMENT_BYTES_MAX or _BLANK in text:
        raise _NeedsFullParserError
    limits = yaml.YamlLimits(depth=_FRAGMENT_DEPTH_MAX, alias_bytes=0)
    documents = yaml.load_documents(text, "", limits=limits)
    if len(documents) != 1:
        raise _NeedsFullParserError
    return documents[0].value
