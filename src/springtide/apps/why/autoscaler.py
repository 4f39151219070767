"""The autoscaler's part of an explanation, from its status ConfigMap."""

from collections.abc import Iterator

from springtide.state.checks.scale_ups import autoscaler_statuses
from springtide.wire.documents import DecodedInput


def autoscaler_notes(decoded: DecodedInput) -> Iterator[str]:
    """Yield a note for each backoff and each scale-up in progress."""
    for status in autoscaler_statuses(decoded):
        # Imported late, because most inputs have no status.
        from springtide.wire.autoscaler_status import describe_activity  # noqa: PLC0415

        yield from (f"Autoscaler: {sentence}" for sentence in describe_activity(status))
