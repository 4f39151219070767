"""Converts JSON syntax errors into messages with a position and a remedy."""

import re
from typing import Final

import msgspec

from springtide.wire.errors import MalformedDocumentError

DECODE_ERRORS: Final = (msgspec.MsgspecError, UnicodeDecodeError, RecursionError)

_MALFORMED: Final = re.compile(r"JSON is malformed: (?P<what>.*) \(byte (?P<byte>\d+)\)")
_TRUNCATED: Final = "Input data was truncated"
_TRAILING: Final = "trailing characters"
_REMEDY: Final = "Export it again, for example with kubectl get nodes,pods -A -o json."


def end_of_first(error: Exception) -> int | None:
    """Return the offset of trailing data, or None for any other error."""
    matched = _MALFORMED.fullmatch(str(error))
    if matched is None or matched["what"] != _TRAILING:
        return None
    # Only this error's offset includes the offending character.
    return int(matched["byte"]) - 1


def malformed_json(
    error: Exception, data: bytes, *, source: str, first_line: int = 1
) -> MalformedDocumentError:
    """Convert a decoder error, adding its line in the source."""
    matched = _MALFORMED.fullmatch(str(error))
    if str(error) == _TRUNCATED:
        offset = len(data)
        reason = f"the JSON is truncated at byte {offset}, where {_expected(data)} was expected."
    elif matched is not None:
        offset = end_of_first(error) or int(matched["byte"])
        reason = f"invalid JSON at byte {offset}: {matched['what']}."
    elif isinstance(error, RecursionError):
        offset, reason = 0, "the JSON is nested too deeply to be a Kubernetes object."
    else:
        offset = _first_undecodable(data)
        reason = f"invalid JSON at byte {offset}: {error}."
    line = first_line + data.count(b"\n", 0, offset)
    return MalformedDocumentError(source, line=line, reason=reason, remedy=_REMEDY)


_EXPECTATIONS: Final = {
    "expected ',' or '}'": "a comma or a closing brace",
    "expected ',' or ']'": "a comma or a closing bracket",
    "expected ':'": "a colon",
    "expected '\"'": "a field name",
    "invalid character": "a value",
}


def _expected(data: bytes) -> str:
    """Find the expected token by appending an invalid character and decoding again."""
    try:
        msgspec.json.decode(data + b" x", type=msgspec.Raw)
    except msgspec.DecodeError as error:
        matched = _MALFORMED.fullmatch(str(error))
        if matched is not None:
            return _EXPECTATIONS.get(matched["what"], "the rest of a value")
    return "a closing quote"


def _first_undecodable(data: bytes) -> int:
    try:
        data.decode()
    except UnicodeDecodeError as error:
        return error.start
    return 0
