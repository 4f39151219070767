"""Encodes core/v1 Events."""

from typing import Any

from springtide.model.event import KubeEvent

MESSAGE_BYTES_MAX = 1024
"""The API server rejects longer messages."""


def event_object(event: KubeEvent) -> dict[str, Any]:
    regarding = event.regarding
    involved = {
        "apiVersion": regarding.api_version,
        "kind": regarding.kind,
        "name": regarding.name,
        "namespace": regarding.namespace,
        "uid": regarding.uid,
    }
    return {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": event.name, "namespace": event.namespace},
        "involvedObject": {key: value for key, value in involved.items() if value},
        "reason": event.reason,
        "type": "Warning" if event.is_warning else "Normal",
        "source": {"component": event.component},
        "reportingComponent": event.component,
        "firstTimestamp": event.first_timestamp,
        **event_patch(event),
    }


def event_patch(event: KubeEvent) -> dict[str, Any]:
    """Return the fields to update when an event recurs."""
    return {
        "message": _truncate(event.message),
        "count": event.count,
        "lastTimestamp": event.last_timestamp,
    }


def _truncate(message: str) -> str:
    data = message.encode()
    if len(data) <= MESSAGE_BYTES_MAX:
        return message
    return data[: MESSAGE_BYTES_MAX - 3].decode(errors="ignore") + "…"
