"""Converts JSON syntax errors into messages with a line and a remedy."""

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
    reason = f"{error}."
    if isinstance(error, RecursionError):
        reason = "the JSON is nested too deeply to be a Kubernetes object."
    line = first_line + data.count(b"\n", 0, _offset(error, data))
    return MalformedDocumentError(source, line=line, reason=reason, remedy=_REMEDY)


def _offset(error: Exception, data: bytes) -> int:
    if matched := _MALFORMED.fullmatch(str(error)):
        return end_of_first(error) or int(matched["byte"])
    if str(error) == _TRUNCATED:
        return len(data)
    # msgspec gives no offset for invalid UTF-8.
    try:
        data.decode()
    except UnicodeDecodeError as undecodable:
        return undecodable.start
    return 0
