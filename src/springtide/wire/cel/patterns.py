"""Validation and rewriting of RE2 pattern literals.

The library also logs invalid patterns to stderr, so clearly invalid ones are rejected first.
"""

import re
from typing import Final

# Syntax that only RE2 supports; Python cannot validate such patterns.
_RE2_ONLY: Final = re.compile(
    r"\\[pPzQEC]|\\x\{|\[\[:|\(\?[a-zA-Z-]*\)|\(\?[a-zA-Z]*U|\(\?<[a-zA-Z]"
)
# RE2 guarantees linear time, so it has no lookaround or backreferences.
_UNSUPPORTED: Final = re.compile(r"\(\?(?:[=!]|<[=!]|>|P=|P>|\()|\\[1-9]")
_ESCAPED_OR_GROUP: Final = re.compile(
    r"\\Q.*?(?:\\E|$)|\\.|\[\^?\]?(?:\\.|\[:\w+:\]|[^\]\\])*\]|\((?:\?P?<\w+>|(?!\?))", re.DOTALL
)


def pattern_error(pattern: str) -> str | None:
    """Return an error if the pattern is certainly invalid, else None."""
    plain = re.sub(r"\\\\", "", pattern)
    if _UNSUPPORTED.search(plain):
        return "lookaround, atomic groups and references are not supported"
    if _RE2_ONLY.search(plain):
        return None
    try:
        re.compile(pattern)
    except re.error as error:
        return str(error)
    return None


def without_captures(pattern: str) -> str:
    """Return an equivalent pattern without capturing groups."""
    return _ESCAPED_OR_GROUP.sub(lambda match: _uncaptured(match[0]), pattern)


def _uncaptured(text: str) -> str:
    return "(?:" if text.startswith("(") else text
