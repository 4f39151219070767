"""What Kueue does with particular kinds of jobs before it looks at their quota."""

from contextlib import suppress

from springtide.state.kueue.refusals import Refusal, never
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import schema
from springtide.wire.k8s.controllers.fields import to_field
from springtide.wire.k8s.controllers.table import row_of
from springtide.wire.k8s.workloads import WorkloadEntry


def webhook_refusal(owner: WorkloadEntry | None) -> Refusal | None:
    """Return why Kueue's webhook rejects the manifest of a job that it manages."""
    if owner and owner.is_manifest and isinstance(owner.workload, schema.CustomResource):
        with suppress(MalformedObjectError):
            if refusal := row_of(owner.key).kueue_refusal(to_field(owner.workload)):
                rejected, remedy = refusal
                return never(f"its webhook rejects {rejected}", remedy)
    return None


def child_job_labels(owner: WorkloadEntry) -> dict[str, str]:
    """Return the labels of a workload's Jobs, which Kueue takes for jobs if it ignores the kind."""
    labels: dict[str, str] = {}
    if isinstance(owner.workload, schema.CustomResource):
        with suppress(MalformedObjectError):
            path = row_of(owner.key).kueue_job_labels
            for field in to_field(owner.workload).select(path):
                labels |= field.typed(dict[str, str], {})
    return labels
