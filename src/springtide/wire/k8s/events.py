"""Encodes core/v1 Events."""

from typing import Any

from springtide.model.event import KubeEvent

MESSAGE_BYTES_MAX = 1024
"""The API server rejects longer messages."""


def event_object(occurrence: KubeEvent) -> dict[str, Any]:
    about = occurrence.regarding
    involved = {
        "apiVersion": about.api_version,
        "kind": about.kind,
        "name": about.name,
        "namespace": about.namespace,
        "uid": about.uid,
    }
    return {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": occurrence.name, "namespace": occurrence.namespace},
        "involvedObject": {key: value for key, value in involved.items() if value},
        "reason": occurrence.reason,
        "type": "Warning" if occurrence.is_warning else "Normal",
        "source": {"component": occurrence.component},
        "reportingComponent": occurrence.component,
        "firstTimestamp": occurrence.first,
        **event_patch(occurrence),
    }


def event_patch(occurrence: KubeEvent) -> dict[str, Any]:
    """Return the fields to update when an event recurs."""
    return {
        "message": _truncate(occurrence.message),
        "count": occurrence.count,
        "lastTimestamp": occurrence.last,
    }


def _truncate(message: str) -> str:
    data = message.encode()
    if len(data) <= MESSAGE_BYTES_MAX:
        return message
    return data[: MESSAGE_BYTES_MAX - 3].decode(errors="ignore") + "…"
