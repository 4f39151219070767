"""Rewrites CEL library errors for users, matching Kubernetes where possible."""

import re
from collections.abc import Callable
from typing import Final

from springtide.wire.cel.declarations import DEVICE_FIELDS

SHOWN_MAX: Final = 3

_ISSUE: Final = re.compile(r"^ERROR: <input>:(-?\d+):(-?\d+): (.*)$", re.MULTILINE)
_STATUS: Final = re.compile(r"^[A-Z_]+: | \[[A-Z_]+\]$")
# The type of a subexpression whose error was already reported.
_CONSEQUENCE: Final = "*error*"
_FIELD: Final = re.compile(r"undeclared reference to 'device\.(\w+)'")
_DEVICE: Final = "undeclared reference to 'device'"

_Replacement = str | Callable[[re.Match[str]], str]
_COMPILE_REWRITES: Final[tuple[tuple[re.Pattern[str], _Replacement], ...]] = (
    (_FIELD, lambda match: f"undefined field '{match[1]}': device has {', '.join(DEVICE_FIELDS)}"),
    (
        re.compile(_DEVICE + r"(?! \w)"),
        "device cannot be used as a value: select one of its fields",
    ),
    (re.compile(r" \(in container ''\)"), ""),
    (re.compile(r"'@?_?([^\s_a-zA-Z]+|\[_\]|in)_?' applied"), r"'\1' applied"),
    (re.compile(r"mismatched input '<EOF>' expecting .*"), "unexpected end of expression"),
)
_RUNTIME_REWRITES: Final[tuple[tuple[re.Pattern[str], _Replacement], ...]] = (
    (re.compile(r'Key not found in map : "(.*)"'), r"no such key: \1"),
    (re.compile(r"Key not found in map : (.*)"), r"no such key: \1"),
    (re.compile(r"No matching overloads found : "), "no such overload: "),
    (re.compile(r"\b(u?int)64\b"), r"\1"),
    (re.compile(r"malformed UTF-8 bytes"), "no such overload: string(version)"),
    # Hide that quantities and versions are encoded as bytes.
    (re.compile(r"(?<=[(, ])bytes(?=[,)])"), "quantity or version"),
    (re.compile(r"<(?:jump|ternary)_condition>"), "the condition is not a bool"),
    (re.compile(r"<iter_range>"), "only lists and maps have elements"),
    (re.compile(r"Applying SELECT to non-message type"), "no such overload: only maps have keys"),
    (re.compile(r"divide by zero"), "division by zero"),
    (re.compile(r"Index error: index=(-?\d+) .*"), r"index out of bounds: \1"),
    (re.compile(r"Iteration budget exceeded"), "it is too expensive: iteration limit exceeded"),
)


def format_compile_error(error: str) -> str:
    """Format the first few compile errors with their positions."""
    error = _STATUS.sub("", error)
    issues = [_issue(*match) for match in _ISSUE.findall(error) if _CONSEQUENCE not in match[-1]]
    if not issues:
        return _rewrite(error, _COMPILE_REWRITES)
    return "; ".join(dict.fromkeys(issues[:SHOWN_MAX]))


def with_position(expression: str, offset: int, message: str) -> str:
    """Prefix a message with the line and column of an offset."""
    line = expression.count("\n", 0, offset) + 1
    column = offset - (expression.rfind("\n", 0, offset) + 1) + 1
    return f"line {line}, column {column}: {message}"


def format_runtime_error(error: str) -> str:
    return _rewrite(_STATUS.sub("", error), _RUNTIME_REWRITES)


def _issue(line: str, column: str, message: str) -> str:
    text = _rewrite(message, _COMPILE_REWRITES)
    return text if line == "-1" else f"line {line}, column {column}: {text}"


def _rewrite(message: str, rewrites: tuple[tuple[re.Pattern[str], _Replacement], ...]) -> str:
    for pattern, replacement in rewrites:
        message = pattern.sub(replacement, message)
    return message
