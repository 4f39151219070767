"""What Kueue does with particular kinds of jobs before it looks at their quota."""

from contextlib import suppress
from typing import Final

from springtide.state.kueue.queues import Hold, never
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import schema
from springtide.wire.k8s.controllers.fields import to_field
from springtide.wire.k8s.workloads import WorkloadEntry

_ELASTIC: Final = "kueue.x-k8s.io/elastic-job"
_RAY_CLUSTERS: Final = {"RayJob": "spec.rayClusterSpec", "RayCluster": "spec"}


def webhook_hold(owner: WorkloadEntry | None) -> Hold | None:
    """Return why Kueue's webhook rejects the manifest of a job that it manages."""
    if owner is None or not owner.is_manifest or owner.key.kind not in _RAY_CLUSTERS:
        return None
    assert isinstance(owner.workload, schema.CustomResource)
    with suppress(MalformedObjectError):
        root = to_field(owner.workload)
        cluster = root[_RAY_CLUSTERS[owner.key.kind]]
        keeps_cluster = not root["spec.shutdownAfterJobFinishes"].value
        if owner.key.kind == "RayJob" and cluster.value and keeps_cluster:
            cause = "its webhook rejects a RayJob without shutdownAfterJobFinishes"
            return never(cause, "Set spec.shutdownAfterJobFinishes to true.")
        is_elastic = owner.workload.metadata.annotations.get(_ELASTIC) == "true"
        if cluster["enableInTreeAutoscaling"].value and not is_elastic:
            cause = "its webhook rejects enableInTreeAutoscaling in a job that is not elastic"
            return never(cause, f'Turn it off, or set the annotation {_ELASTIC}: "true".')
    return None


def child_job_labels(owner: WorkloadEntry) -> dict[str, str]:
    """Return the labels of a JobSet's Jobs, which Kueue takes for jobs if it ignores JobSets."""
    labels: dict[str, str] = {}
    if isinstance(owner.workload, schema.CustomResource):
        with suppress(MalformedObjectError):
            path = "spec.replicatedJobs.*.template.metadata.labels"
            for field in to_field(owner.workload).select(path):
                labels |= field.typed(dict[str, str], {})
    return labels
