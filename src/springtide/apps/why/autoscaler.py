"""The autoscaler's part of an explanation, from its status ConfigMap."""

from collections.abc import Iterator

from springtide.wire.documents import DecodedInput
from springtide.wire.errors import DocumentError


def autoscaler_notes(decoded: DecodedInput) -> Iterator[str]:
    """Yield a note for each backoff and each scale-up in progress."""
    for kind, value, origin in decoded.pool_objects:
        data = value.get("data")
        if kind != "ConfigMap" or not isinstance(data, dict):
            continue
        # Imported late, because most inputs have no status.
        from springtide.wire.autoscaler_status import KEY, decode_status, describe_activity  # noqa: PLC0415

        try:
            status = decode_status(str(data.get(KEY, "")), origin.label)
        except DocumentError:
            continue  # Cluster Autoscaler before 1.30 writes free text.
        yield from (f"Autoscaler: {sentence}" for sentence in describe_activity(status))
