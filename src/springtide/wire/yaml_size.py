"""Estimates the size of a YAML stream from its punctuation, much faster than it can be parsed.

A value of a collection follows an opening bracket, a comma or a line break. Quoted scalars, block
scalars and comments are not counted.
"""

import re
from typing import Final

FLOW_SEPARATORS: Final = b",[{"
ALL_SEPARATORS: Final = FLOW_SEPARATORS + b"\n"

# Possessive repeats keep no state for backtracking, so memory does not grow with the values.
_BLOCK_SCALAR: Final = rb" [|>][-+0-9]{0,2}\r?\n( ++)[^\n]*+(?>\n\1[^\n]*+|\n(?=\r?\n))*+"
_TEXT: Final = rb"""(?<!\w)(?:"(?>[^"\\]++|\\.)*+"?|'[^']*+'?)|(?<!\S)#[^\n]*+|["'#]"""
_NO_VALUE: Final = rb"\s*+(?:[\]}]|(?=#|---)|\Z)"


def has_more_values(data: bytes, limit: int, separators: bytes) -> bool:
    """Return whether more than `limit` values follow these separators."""
    if len(data) <= limit:
        return False
    # Deleting the other bytes is five times as fast as counting each separator.
    others = bytes(range(256)).translate(None, separators)
    if len(data.translate(None, others)) <= limit:
        return False
    escaped = re.escape(separators)
    between = rb"""(?>[^%s"'#]++|[%s]%s|%s)*+""" % (escaped, escaped, _NO_VALUE, _TEXT)
    # One match does the counting, because a Python loop over the values takes ten times as long.
    values = rb"(?s)(?>%s[%s]\s*+){%d}+" % (between, escaped, limit + 1)
    return re.match(values, re.sub(_BLOCK_SCALAR, b"", data)) is not None
