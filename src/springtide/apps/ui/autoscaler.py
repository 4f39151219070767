"""The status that a running autoscaler has published."""

from collections.abc import Sequence

import msgspec

from springtide.apps.groups.published import is_foreign_status
from springtide.wire.autoscaler_status import (
    WRITER,
    AutoscalerStatus,
    current_status,
    describe_activity,
    is_stale,
)
from springtide.wire.documents import DecodedInput
from springtide.wire.errors import DocumentError


class AutoscalerState(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """What `springtide autoscaler status` shows. `activity` is what delays or blocks a scale-up."""

    source: str
    status: AutoscalerStatus
    activity: Sequence[str]
    is_stale: bool
    namespace: str = ""


def autoscaler_state(
    decoded: DecodedInput, namespace: str | None, now_s: float
) -> AutoscalerState | None:
    """Return the status in the input, preferring Springtide's.

    A live cluster has the autoscaler's `namespace`, because any tenant can create such a ConfigMap.
    A dump has none, and its age says nothing about the autoscaler.
    """
    states = []
    for kind, value, _ in decoded.pool_objects:
        data = value.get("data")
        if kind != "ConfigMap" or not isinstance(data, dict):
            continue
        if namespace is not None and is_foreign_status(value, namespace):
            continue
        source = f"ConfigMap {value['metadata'].get('namespace')}/{value['metadata']['name']}"
        try:
            status = current_status({key: str(text) for key, text in data.items()}, source, now_s)
        except DocumentError:
            continue  # Cluster Autoscaler before 1.30 writes free text.
        states.append(
            AutoscalerState(
                source=source,
                namespace=str(value["metadata"].get("namespace")),
                status=status,
                activity=tuple(describe_activity(status)),
                is_stale=namespace is not None and is_stale(status, now_s),
            )
        )
    return min(states, key=lambda item: (item.is_stale, item.status.writer != WRITER), default=None)
