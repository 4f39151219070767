"""Field errors in the format of the Kubernetes API: `path: Invalid value: "x": detail`.

Clients compare these messages, so quoting and aggregation match exactly.
"""

from collections.abc import Sequence
from typing import Final

import msgspec

_ESCAPES: Final = {
    '"': '\\"', "\\": "\\\\", "\a": "\\a", "\b": "\\b", "\f": "\\f", "\n": "\\n", "\r": "\\r",
    "\t": "\\t", "\v": "\\v",
}  # fmt: skip
# Go's JSON encoder escapes these characters for HTML safety.
_HTML_ESCAPES: Final = str.maketrans({"<": "\\u003c", ">": "\\u003e", "&": "\\u0026"})


def invalid(path: str, value: str, detail: str) -> str:
    return f"{path}: Invalid value: {go_quote(value)}: {detail}"


def invalid_list(path: str, values: Sequence[str], detail: str) -> str:
    encoded = msgspec.json.encode(list(values)).decode()
    return f"{path}: Invalid value: {encoded.translate(_HTML_ESCAPES)}: {detail}"


def unsupported(path: str, value: str, supported: Sequence[str]) -> str:
    names = ", ".join(go_quote(name) for name in supported)
    return f"{path}: Unsupported value: {go_quote(value)}: supported values: {names}"


def join_errors(errors: Sequence[str]) -> str:
    """Aggregate errors, removing duplicates and bracketing several."""
    distinct = tuple(dict.fromkeys(errors))
    return distinct[0] if len(distinct) == 1 else f"[{', '.join(distinct)}]"


def go_quote(text: str) -> str:
    """Quote a string like Go's `strconv.Quote`."""
    return '"' + "".join(_escape(char) for char in text) + '"'


def _escape(char: str) -> str:
    if char in _ESCAPES:
        return _ESCAPES[char]
    if char.isprintable():
        return char
    code = ord(char)
    if code < 0x80:  # noqa: PLR2004 - the end of ASCII
        return f"\\x{code:02x}"
    return f"\\u{code:04x}" if code <= 0xFFFF else f"\\U{code:08x}"  # noqa: PLR2004 - 16 bits
