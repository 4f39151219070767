"""Static analysis of the device attributes that a CEL selector can read.

Devices often differ only in unused attributes such as serial numbers. Ignoring those lets nodes
share cached results. The analysis is conservative: loops, computed keys, whole maps and unknown
syntax count as reading every attribute.
"""

import re
from collections.abc import Sequence
from functools import lru_cache
from itertools import pairwise
from typing import Final

from springtide.model.resource_slices import AttributeValue, SliceDevice

EXPRESSIONS_MAX: Final = 1024

Attributes = tuple[tuple[str, AttributeValue], ...]

_TOKEN: Final = re.compile(
    r"""\s*(?:("[^"\\\n]*"|'[^'\\\n]*'|[A-Za-z_]\w*|\d[\w.]*|&&|\|\||[=!<>]=|\.\?|\[\?|[.\[\](),<>!?:-]))"""
)
_FUNCTIONS: Final = frozenset(
    {
        "asInteger",
        "compareTo",
        "contains",
        "endsWith",
        "has",
        "hasValue",
        "includes",
        "isGreaterThan",
        "isInteger",
        "isLessThan",
        "isQuantity",
        "isSemver",
        "major",
        "matches",
        "minor",
        "orValue",
        "patch",
        "quantity",
        "semver",
        "sign",
        "startsWith",
        "value",
    }
)
_FIELDS: Final = frozenset({"driver", "attributes", "capacity", "allowMultipleAllocations"})
_MAPS: Final = frozenset({"attributes", "capacity"})
_INDEX: Final = frozenset({"[", "[?"})
_FURTHER: Final = frozenset({".", ".?", *_INDEX})
_END: Final = ""


@lru_cache(maxsize=EXPRESSIONS_MAX)
def referenced_names(expression: str) -> frozenset[str] | None:
    """Return a superset of the attribute names read, or None if any may be read."""
    tokens = _tokenize(expression)
    if tokens is None:
        return None
    padded = [_END, _END, _END, *tokens, _END, _END, _END, _END]
    positions = range(3, len(padded) - 4)
    if not all(_is_plain(padded, index) for index in positions):
        return None
    return frozenset(
        lexeme.strip("\"'") for lexeme in tokens if lexeme[0].isalpha() or lexeme[0] in "_\"'"
    )


@lru_cache(maxsize=EXPRESSIONS_MAX)
def read_properties(expression: str) -> tuple[tuple[str, str], ...] | None:
    """Return the domain and name of each attribute and capacity read, or None if any may be."""
    if referenced_names(expression) is None:
        return None
    tokens = [_END] * 4 + [token.strip("\"'") for token in _tokenize(expression) or ()] + [_END] * 5
    return tuple(
        (tokens[index + 2], tokens[index + 5 if tokens[index + 4] in _FURTHER else index - 4])
        for index, token in enumerate(tokens)
        if token in _MAPS and tokens[index - 2] == "device"
    )


@lru_cache(maxsize=EXPRESSIONS_MAX)
def tests_presence(expression: str) -> bool:
    """Return whether a missing attribute may change the result instead of causing an error."""
    tokens = _tokenize(expression) or ["has"]
    return not {"has", ".?", "[?"}.isdisjoint(tokens) or ("in", "device") in pairwise(tokens)


def referenced_attributes(device: SliceDevice, names: frozenset[str] | None) -> Attributes:
    """Return the device attributes with these names, or all of them for None."""
    if names is None:
        return device.attributes
    suffixes = _suffixes(names)
    return tuple([pair for pair in device.attributes if pair[0].endswith(suffixes)])


@lru_cache(maxsize=256)
def _suffixes(names: frozenset[str]) -> tuple[str, ...]:
    return tuple(f"/{name}" for name in names)


def _tokenize(expression: str) -> list[str] | None:
    tokens: list[str] = []
    text, position = expression.strip(), 0
    while position < len(text):
        matched = _TOKEN.match(text, position)
        if matched is None:
            return None
        tokens.append(matched[1])
        position = matched.end()
    return tokens


def _is_plain(tokens: Sequence[str], index: int) -> bool:
    """Return whether the token at this position accesses only literal names."""
    lexeme, before, after = tokens[index], tokens[index - 1], tokens[index + 1]
    if lexeme in _INDEX:
        is_literal = not _is_value(before)
        return is_literal or (_is_string(after) and tokens[index + 2] == "]")
    if not _is_identifier(lexeme):
        return True
    if after == "(":
        return lexeme in _FUNCTIONS
    if lexeme == "device":
        return after == "." and tokens[index + 2] in _FIELDS
    if lexeme in _MAPS and tokens[index - 2] == "device":
        return after in _INDEX and (tokens[index + 4] in _FURTHER or tokens[index - 3] == "in")
    return not _is_string(after)


def _is_identifier(lexeme: str) -> bool:
    return lexeme[:1].isalpha() or lexeme[:1] == "_"


def _is_string(lexeme: str) -> bool:
    return lexeme[:1] in {'"', "'"}


def _is_value(lexeme: str) -> bool:
    """Return whether a bracket after this token is an index rather than a list."""
    return lexeme in {"]", ")"} or _is_string(lexeme) or (_is_identifier(lexeme) and lexeme != "in")
