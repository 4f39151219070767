"""Finds the status documents of the autoscalers in an input."""

from contextlib import suppress
from typing import TYPE_CHECKING

from springtide.wire.documents import DecodedInput
from springtide.wire.errors import DocumentError

if TYPE_CHECKING:
    from springtide.wire.autoscaler_status import AutoscalerStatus


def has_status(decoded: DecodedInput) -> bool:
    return any(kind == "ConfigMap" for kind, _, _ in decoded.pool_objects)


def autoscaler_statuses(decoded: DecodedInput) -> list[AutoscalerStatus]:
    """Return the status documents. Cluster Autoscaler before 1.30 writes free text instead."""
    statuses = []
    for kind, value, origin in decoded.pool_objects:
        if kind == "ConfigMap" and isinstance(data := value.get("data"), dict):
            # Imported late, because most inputs have no status.
            from springtide.wire.autoscaler_status import KEY, decode_status  # noqa: PLC0415

            with suppress(DocumentError):
                statuses.append(decode_status(str(data.get(KEY, "")), origin.label))
    return statuses
