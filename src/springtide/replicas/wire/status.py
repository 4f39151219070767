"""Stored format of the status, compatible with legacy members.

Legacy members write seven fields, with times as strings or `{seconds, nanos}` and IDs as numbers or
strings. Each document fully replaces the previous one. A damaged document or a newer schema is an
error, and the reader keeps the last valid status.
"""

from datetime import UTC, datetime, timedelta
from typing import Final

import msgspec

from springtide.replicas.model.status import LowLoad, ScalingStatus
from springtide.wire.errors import MalformedObjectError
from springtide.wire.validation import to_object_error

SCHEMA: Final = 2
BYTES_MAX: Final = 64 * 1024

_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_MILLISECOND: Final = timedelta(milliseconds=1)
_SECOND_MS: Final = 1000
_MS_NS: Final = 1_000_000
_MS_MAX: Final = 253_402_300_799_999
"""The end of the year 9999."""


class _Timestamp(msgspec.Struct, frozen=True):
    seconds: int | str = 0
    nanos: int = 0


class _Document(msgspec.Struct, frozen=True, kw_only=True):
    current_replicas: int = 0
    expect_replicas: int = 0
    expect_replicate_start_timepoint: str | _Timestamp = _Timestamp()
    expect_replicate_end_timepoint: str | _Timestamp = _Timestamp()
    expect_scaling_timepoint: str | _Timestamp = _Timestamp()
    controller_node_id: int | str = 0
    controller_node_name: str = ""
    generation: int = 0
    reason: str = ""
    written_at: str | _Timestamp = _Timestamp()
    schema: int = 1
    # Members reject a higher schema but ignore unknown fields, so these are optional in schema 2.
    victims: tuple[str, ...] | msgspec.UnsetType = msgspec.UNSET
    workload_replicas: int | msgspec.UnsetType = msgspec.UNSET
    low_loads: tuple[LowLoad, ...] | msgspec.UnsetType = msgspec.UNSET


def read_status(data: bytes) -> ScalingStatus:
    """Return the status, or raise MalformedObjectError."""
    if len(data) > BYTES_MAX:
        raise MalformedObjectError(
            "", f"the status has {len(data)} bytes; the limit is {BYTES_MAX}."
        )
    try:
        value = msgspec.json.decode(data)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise MalformedObjectError(
            "", "the status is not valid JSON; the leader will rewrite it."
        ) from error
    try:
        document = msgspec.convert(value, type=_Document)
    except msgspec.ValidationError as error:
        raise to_object_error(error, value) from error
    if document.schema > SCHEMA:
        reason = (
            f"{document.schema} is newer than the supported schema {SCHEMA}; upgrade this member."
        )
        raise MalformedObjectError("schema", reason)
    return _status(document)


def write_status(status: ScalingStatus, *, has_objects: bool = False) -> bytes:
    """Encode the status; `has_objects` writes times as `{seconds, nanos}`."""

    def timestamp(at_ms: int) -> str | _Timestamp:
        seconds, ms = divmod(at_ms, _SECOND_MS)
        if has_objects:
            return _Timestamp(seconds, ms * _MS_NS)
        text = (_EPOCH + at_ms * _MILLISECOND).strftime("%Y-%m-%dT%H:%M:%S")
        return f"{text}.{ms:03}Z" if ms else f"{text}Z"

    return msgspec.json.encode(
        _Document(
            current_replicas=status.current,
            expect_replicas=status.expect,
            expect_replicate_start_timepoint=timestamp(status.start_ms),
            expect_replicate_end_timepoint=timestamp(status.end_ms),
            expect_scaling_timepoint=timestamp(status.scaling_ms),
            controller_node_id=status.controller_id,
            controller_node_name=status.controller_name,
            generation=status.generation,
            reason=status.reason,
            written_at=timestamp(status.written_ms),
            schema=SCHEMA,
            victims=status.victims or msgspec.UNSET,
            workload_replicas=status.workload_replicas or msgspec.UNSET,
            low_loads=status.low_loads or msgspec.UNSET,
        )
    )


def has_object_times(data: bytes) -> bool:
    """Return whether a document uses `{seconds, nanos}`, so that a rewrite can keep it."""
    try:
        document = msgspec.json.decode(data, type=_Document)
    except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
        return False
    timestamp = document.expect_scaling_timepoint
    return isinstance(timestamp, _Timestamp) and timestamp != _Timestamp()


def _status(document: _Document) -> ScalingStatus:
    return ScalingStatus(
        current=document.current_replicas,
        expect=document.expect_replicas,
        start_ms=_ms("expect_replicate_start_timepoint", document.expect_replicate_start_timepoint),
        end_ms=_ms("expect_replicate_end_timepoint", document.expect_replicate_end_timepoint),
        scaling_ms=_ms("expect_scaling_timepoint", document.expect_scaling_timepoint),
        generation=document.generation,
        controller_id=_parse_int("controller_node_id", document.controller_node_id),
        controller_name=document.controller_node_name,
        reason=document.reason,
        written_ms=_ms("written_at", document.written_at),
        victims=document.victims or (),
        workload_replicas=document.workload_replicas or None,
        low_loads=document.low_loads or (),
    )


def _ms(field: str, value: str | _Timestamp) -> int:
    if isinstance(value, _Timestamp):
        at_ms = _parse_int(field, value.seconds) * _SECOND_MS + value.nanos // _MS_NS
    else:
        at_ms = (_parse_time(field, value) - _EPOCH) // _MILLISECOND
    if not 0 <= at_ms <= _MS_MAX:
        raise MalformedObjectError(field, "this time is before 1970 or after 9999; correct it.")
    return at_ms


def _parse_time(field: str, text: str) -> datetime:
    try:
        parsed = datetime.fromisoformat(text)
    except ValueError as error:
        raise MalformedObjectError(field, f'expected an RFC 3339 time, got "{text}".') from error
    return parsed if parsed.tzinfo is not None else parsed.replace(tzinfo=UTC)


def _parse_int(field: str, value: int | str) -> int:
    if isinstance(value, int):
        return value
    if not (value.isascii() and value.isdecimal() and len(value) <= len(str(2**64))):
        raise MalformedObjectError(field, f'expected a non-negative integer, got "{value}".')
    return int(value)
