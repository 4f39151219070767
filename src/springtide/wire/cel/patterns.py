"""Rewriting of RE2 pattern literals."""

import re
from typing import Final

_ESCAPED_OR_GROUP: Final = re.compile(
    r"\\Q.*?(?:\\E|$)|\\.|\[\^?\]?(?:\\.|\[:\w+:\]|[^\]\\])*\]|\((?:\?P?<\w+>|(?!\?))", re.DOTALL
)


def without_captures(pattern: str) -> str:
    """Return an equivalent pattern without capturing groups."""
    return _ESCAPED_OR_GROUP.sub(lambda match: _uncaptured(match[0]), pattern)


def _uncaptured(text: str) -> str:
    return "(?:" if text.startswith("(") else text
