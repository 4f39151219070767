"""Data formats of the Kubernetes store's ConfigMaps.

- Status: stored with the leader's token and a revision, which is the overwritten resourceVersion
  plus one, so token updates do not change it. If the checksum reveals a manual edit, the current
  resourceVersion is used.
- Records: one key per index. An unreadable record still protects its index.
- Values: keyed by `domain.name.subkey`, with other characters escaped as `_` and two hex digits.
"""

import re
import zlib
from typing import Final

import msgspec

from springtide.model.config_map import ConfigMap
from springtide.replicas.model.member import ProtectionRecord
from springtide.replicas.model.status import ScalingStatus
from springtide.replicas.model.values import ValueFolder, ValueKey
from springtide.replicas.wire.members import read_record, write_record
from springtide.replicas.wire.status import read_status, write_status
from springtide.wire.errors import DocumentError

STATUS: Final = "status"
FENCE: Final = "token"
REVISION: Final = "revision"
_DIGITS_MAX: Final = 19
_PLAIN: Final = re.compile(r"[A-Za-z0-9-]")
_ESCAPED: Final = re.compile(r"_([0-9a-f]{2})")


class StatusMapData(msgspec.Struct, frozen=True, kw_only=True):
    """`error` is set if the status cannot be decoded."""

    token: int = 0
    revision: int = 0
    status: ScalingStatus | None = None
    error: str = ""


def read_status_map(config: ConfigMap | None) -> StatusMapData:
    if config is None:
        return StatusMapData()
    token = _number(config.data.get(FENCE, ""))
    text = config.data.get(STATUS)
    if text is None:
        return StatusMapData(token=token)
    revision = _revision(config, text)
    try:
        return StatusMapData(token=token, revision=revision, status=read_status(text.encode()))
    except DocumentError as error:
        return StatusMapData(token=token, revision=revision, error=str(error))


def token_data(token: int) -> dict[str, str | None]:
    """Return the patch that fences off lower tokens."""
    return {FENCE: str(token)}


def status_data(status: ScalingStatus, *, over: ConfigMap) -> tuple[dict[str, str | None], int]:
    """Return the patch that writes a status over `over`, and its revision."""
    text = write_status(status).decode()
    revision = _version_number(over.version) + 1
    return {STATUS: text, REVISION: f"{revision} {_checksum(text)}"}, revision


def read_records(config: ConfigMap | None) -> dict[int, ProtectionRecord]:
    """Return the records by index, ignoring non-numeric keys."""
    data = {} if config is None else config.data
    return {int(key): read_record(text.encode()) for key, text in data.items() if _number(key) > 0}


def record_data(index: int, record: ProtectionRecord | None) -> dict[str, str | None]:
    """Return the patch that writes a record, or deletes it for None."""
    return {str(index): None if record is None else write_record(record).decode()}


def read_values(config: ConfigMap | None, folder: ValueFolder) -> dict[str, str]:
    data = {} if config is None else config.data
    own_name = value_name(ValueKey(folder))
    prefix = f"{own_name}."
    return {
        _unescape(name.removeprefix(own_name).removeprefix(".")): text
        for name, text in data.items()
        if name == own_name or name.startswith(prefix)
    }


def value_name(key: ValueKey) -> str:
    """Return a value's ConfigMap key."""
    parts = (key.folder.domain, key.folder.name, *([key.subkey] if key.subkey else []))
    return ".".join(_escape(part) for part in parts)


def value_data(key: ValueKey, text: str) -> dict[str, str | None]:
    """Return the patch that writes a value, or deletes it if `text` is empty."""
    return {value_name(key): text or None}


def version_number(config: ConfigMap) -> int:
    return _version_number(config.version)


def _escape(part: str) -> str:
    return "".join(
        chr(byte) if _PLAIN.match(chr(byte)) else f"_{byte:02x}" for byte in part.encode()
    )


def _unescape(part: str) -> str:
    data = _ESCAPED.sub(lambda match: chr(int(match[1], 16)), part).encode("latin-1", "replace")
    return data.decode(errors="replace")


def _revision(config: ConfigMap, text: str) -> int:
    revision, _, checksum = config.data.get(REVISION, "").partition(" ")
    is_unedited = checksum == _checksum(text) and _number(revision) > 0
    return _number(revision) if is_unedited else _version_number(config.version)


def _version_number(version: str) -> int:
    """Convert a resourceVersion, which need not be numeric, to a nonzero integer."""
    return _number(version) or zlib.crc32(version.encode()) + 1


def _number(text: str) -> int:
    is_number = text.isascii() and text.isdecimal() and len(text) <= _DIGITS_MAX
    return int(text) if is_number else 0


def _checksum(text: str) -> str:
    return f"{zlib.crc32(text.encode()):08x}"
