"""Stored formats of members and protection records, compatible with legacy members.

Fields that the legacy format lacks are stored as annotations. The application cannot set reserved
labels.
"""

from typing import Final

import msgspec

from springtide.replicas.model.member import READY_LABEL, TARGET_LABEL, Member, ProtectionRecord
from springtide.replicas.model.workload import WorkloadIdentity
from springtide.wire.errors import MalformedObjectError
from springtide.wire.validation import to_object_error

BYTES_MAX: Final = 64 * 1024
HAS_ORDINAL: Final = "hpa_with_pod_index"
NAME: Final = "hpa_target_name"
KIND: Final = "hpa_target_kind"
API_VERSION: Final = "hpa_target_api_version"
_RESERVED_LABELS: Final = frozenset(
    {TARGET_LABEL, READY_LABEL, HAS_ORDINAL, NAME, KIND, API_VERSION}
)
_INDEX: Final = "hpa_member_index"
_STARTED: Final = "hpa_member_started_ms"
_STOPPING: Final = "hpa_member_stopping"
_ENVIRONMENT: Final = "hpa_member_environment"
_BOOL_TEXT: Final = {False: "0", True: "1"}
_ID_MAX: Final = 2**64 - 1


class _Metadata(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    namespace_name: str = ""
    api_version: str = ""
    kind: str = ""
    labels: dict[str, str] = {}
    annotations: dict[str, str] = {}


class _Document(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    id: int
    name: str
    identity: str = ""
    listen: list[str] = []
    type_id: int = 0
    type_name: str = ""
    metadata: _Metadata = _Metadata()


class _Record(msgspec.Struct, frozen=True, kw_only=True):
    member: str = ""
    boot: str = ""
    at_ms: int = 0


def write_member(member: Member, workload: WorkloadIdentity, *, type_id: int = 0) -> bytes:
    metadata = _Metadata(
        namespace_name=workload.service_namespace,
        api_version=workload.api_version,
        kind=workload.kind,
        labels=_labels(member, workload),
        annotations={**_annotations(member), _ENVIRONMENT: workload.environment},
    )
    return msgspec.json.encode(
        _Document(
            id=member.id,
            name=member.name,
            identity=member.boot,
            listen=[member.address] if member.address else [],
            type_id=type_id,
            type_name=member.service,
            metadata=metadata,
        )
    )


def read_member(data: bytes) -> Member:
    """Return the member, or raise MalformedObjectError."""
    # Legacy members may write numbers as strings.
    document = _decode(data, _Document, "member")
    if not 0 <= document.id <= _ID_MAX:
        raise MalformedObjectError("id", f"{document.id} is out of range; use 0 to {_ID_MAX}.")
    labels, annotations = document.metadata.labels, document.metadata.annotations
    return Member(
        id=document.id,
        name=document.name,
        has_ordinal=labels.get(HAS_ORDINAL) == "1",
        started_ms=_number(annotations, _STARTED) or 0,
        is_stopping=annotations.get(_STOPPING) == "1",
        index=_number(annotations, _INDEX),
        boot=document.identity,
        service=document.type_name,
        target=labels.get(NAME, ""),
        address=document.listen[0] if document.listen else "",
        is_target=labels.get(TARGET_LABEL) == "1",
        is_ready=labels.get(READY_LABEL) == "1",
        labels={key: value for key, value in labels.items() if key not in _RESERVED_LABELS},
    )


def read_environment(data: bytes) -> str | None:
    """Return a member's environment; None if its document does not record one."""
    try:
        return _decode(data, _Document, "member").metadata.annotations.get(_ENVIRONMENT)
    except MalformedObjectError:
        return None


def write_record(record: ProtectionRecord) -> bytes:
    return msgspec.json.encode(_Record(member=record.member, boot=record.boot, at_ms=record.at_ms))


def read_record(data: bytes) -> ProtectionRecord:
    """Decode a record. An unreadable one has no owner but still protects its index."""
    try:
        stored = _decode(data, _Record, "record")
    except MalformedObjectError:
        stored = _Record()
    return ProtectionRecord(member=stored.member, boot=stored.boot, at_ms=stored.at_ms)


def _labels(member: Member, workload: WorkloadIdentity) -> dict[str, str]:
    fields = {
        NAME: member.target or workload.name,
        KIND: workload.kind,
        API_VERSION: workload.api_version,
    }
    return {
        **{key: value for key, value in member.labels.items() if key not in _RESERVED_LABELS},
        **{key: value for key, value in fields.items() if value},
        HAS_ORDINAL: _BOOL_TEXT[member.has_ordinal],
        TARGET_LABEL: _BOOL_TEXT[member.is_target],
        READY_LABEL: _BOOL_TEXT[member.is_ready],
    }


def _annotations(member: Member) -> dict[str, str]:
    fields = {
        _STARTED: str(member.started_ms) if member.started_ms else "",
        _INDEX: "" if member.index is None else str(member.index),
        _STOPPING: "1" if member.is_stopping else "",
    }
    return {key: value for key, value in fields.items() if value}


def _number(annotations: dict[str, str], name: str) -> int | None:
    text = annotations.get(name)
    if text is None:
        return None
    if not (text.isascii() and text.isdecimal() and len(text) <= len(str(_ID_MAX))):
        raise MalformedObjectError(
            f'metadata.annotations["{name}"]', f'expected a non-negative integer, got "{text}".'
        )
    return int(text)


def _decode[T](data: bytes, kind: type[T], what: str) -> T:
    if len(data) > BYTES_MAX:
        raise MalformedObjectError(
            "", f"the {what} has {len(data)} bytes; the limit is {BYTES_MAX}."
        )
    try:
        value = msgspec.json.decode(data)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise MalformedObjectError(
            "", f"the {what} is not valid JSON; its owner must rewrite it."
        ) from error
    try:
        return msgspec.convert(value, type=kind, strict=False)
    except msgspec.ValidationError as error:
        raise to_object_error(error, value) from error
