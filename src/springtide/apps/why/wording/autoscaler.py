"""The autoscaler's part of an explanation, from its status ConfigMap."""

from collections.abc import Sequence

from msgspec.structs import replace

from springtide.apps.why.report import PodWhy
from springtide.state.autoscaler_statuses import autoscaler_statuses
from springtide.state.reporting.sections import InputReport
from springtide.wire.documents import DecodedInput


def with_autoscaler_notes(
    summary: InputReport, decoded: DecodedInput, entries: Sequence[PodWhy]
) -> InputReport:
    """Add a note for each backoff and each scale-up in progress.

    An answer has those of its own groups already, so they are shown only if there is no group.
    """
    if not (statuses := autoscaler_statuses(decoded)):
        return summary
    # Imported late, because most inputs have no status.
    from springtide.wire.autoscaler_status import describe_activity  # noqa: PLC0415

    notes = [f"Autoscaler: {text}" for status in statuses for text in describe_activity(status)]
    are_shown = not decoded.groups and any(entry.obstacle for entry in entries)
    shown = (*summary.shown_notes, *(notes if are_shown else ()))
    return replace(summary, notes=(*summary.notes, *notes), used_notes=shown) if notes else summary
