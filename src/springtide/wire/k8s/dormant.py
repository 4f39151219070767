"""Recognizes a stored workload of an unknown kind that needs no pods, by the fields that most use."""

from typing import Any, Final

from msgspec import Raw

from springtide.wire.k8s import schema
from springtide.wire.k8s.custom_objects import conditions_of
from springtide.wire.k8s.decode_cache import decode_untyped, is_present
from springtide.wire.k8s.input_events import MESSAGE_CHARS_MAX

_SUCCEEDED: Final = frozenset({"succeeded", "complete", "completed", "finished"})
_FAILED: Final = frozenset({"failed", "error"})
_END_TIMES: Final = ("completionTime", "finishedAt", "terminationTime")


def is_dormant(obj: schema.CustomResource) -> bool:
    """Return whether it has ended, is suspended or scaled to zero, or runs on a schedule."""
    spec, status = _fields(obj.spec), _fields(obj.status)
    if obj.kind.startswith(("Cron", "Scheduled")) or spec.get("suspend") is True:
        return True
    conditions = (item.type for item in conditions_of(obj) if item.status == "True")
    # A service can fail and recover, so a failure counts only for what has an end time.
    has_succeeded = any(
        str(word).lower() in _SUCCEEDED for word in (status.get("phase"), *conditions)
    )
    return has_succeeded or any(map(status.get, _END_TIMES)) or spec.get("replicas") == 0


def stated_failure(obj: schema.CustomResource) -> tuple[str, str] | None:
    """Return the reason and the message of a failure that its status reports."""
    for item in conditions_of(obj):
        if item.status == "True" and item.type.lower() in _FAILED and item.message:
            return item.reason or item.type, item.message[:MESSAGE_CHARS_MAX]
    status = _fields(obj.status)
    phase, message = str(status.get("phase")), status.get("message")
    if phase.lower() in _FAILED and isinstance(message, str):
        return phase, message[:MESSAGE_CHARS_MAX]
    return None


def _fields(raw: Raw) -> dict[str, Any]:
    value = decode_untyped(raw) if is_present(raw) else None
    return value if isinstance(value, dict) else {}
