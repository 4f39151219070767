"""Reads from a job what an eviction of its pods does to it, and whether a suspension saves it."""

from collections.abc import Mapping
from typing import Final

import msgspec

from springtide.base.annotations import SUSPENDED_LABEL
from springtide.base.kueue_keys import QUEUE_LABEL
from springtide.model.disruption import JobEnd
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s import schema
from springtide.wire.k8s.api_resources import QUEUED_WORKLOADS
from springtide.wire.k8s.controllers.fields import to_field
from springtide.wire.k8s.controllers.kind import ANY_ROLE
from springtide.wire.k8s.controllers.table import TABLE, row_of
from springtide.wire.k8s.replacements import Removal, pod_loss
from springtide.wire.k8s.workloads import WorkloadEntry, WorkloadKey

TERMS_KINDS: Final = frozenset(
    {("batch", "Job"), *((row.group, row.kind) for row in TABLE if row.has_eviction_terms)}
)
_SUSPENDED_KINDS: Final = {(row.group, row.kind) for row in TABLE if row.is_saved_by_suspension}
SUSPENDED_RESOURCES: Final = tuple(
    api for api in QUEUED_WORKLOADS if (api.group, api.kind) in _SUSPENDED_KINDS
)
FIELD_MANAGER: Final = "springtide-gang"
"""Owns `suspend` and the label while a job is suspended. An empty apply gives both up."""
_DEADLINE: Final = "its activeDeadlineSeconds keep running while it waits; remove that field."
_JOB_ENDS: Final = {
    JobEnd.FAIL_RULE: (
        "a FailJob rule of its podFailurePolicy also matches an evicted pod; put a rule first that "
        "ignores the condition DisruptionTarget."
    ),
    JobEnd.UNFINISHED: (
        "it has no completions and one of its pods has succeeded, so it replaces no pod; "
        "set completions."
    ),
}
_NO_RETRY: Final = "it has no retry left; raise its backoffLimit."


class EvictionTerms(msgspec.Struct, frozen=True, kw_only=True):
    """What evicting its pods does to a job. Each warning gives a reason and a remedy.

    - `endings`: the warnings by role, for the pods whose loss may end the job.
    - `deadline`: the warning for a job that any wait may end.
    - `completes_unfinished`: unless it is made to fail, it is Complete without its lost pods' work.
    - `restarts_jobs`: it starts again if one of its Jobs fails.
    - `cluster`: the name of the cluster that owns its pods.
    - `is_marked`: we have suspended it. It `has_stopped` once its operator has acted on `suspend`.
    """

    key: WorkloadKey
    uid: str
    endings: Mapping[str, str] = {}
    deadline: str = ""
    completes_unfinished: bool = False
    restarts_jobs: bool = False
    cluster: str = ""
    can_suspend: bool = False
    is_suspended: bool = False
    is_marked: bool = False
    has_stopped: bool = False


def eviction_terms(entry: WorkloadEntry, removal: Removal = Removal.UNTRACKED) -> EvictionTerms:
    """Return the terms of a workload of `TERMS_KINDS`. Nothing is known of a malformed one."""
    obj = entry.workload
    if isinstance(obj, schema.Job):
        return _job_terms(entry, obj, removal)
    assert isinstance(obj, schema.CustomResource)
    is_marked = SUSPENDED_LABEL in obj.metadata.labels
    try:
        row, root = row_of(entry.key), to_field(obj)
        # Only the gang scheduler suspends a victim, and Kueue resumes a job that it has admitted.
        may_suspend = removal is Removal.UNTRACKED and QUEUE_LABEL not in obj.metadata.labels
        return EvictionTerms(
            key=entry.key,
            uid=entry.uid,
            endings=row.eviction_endings(root),
            deadline=_DEADLINE if root[row.deadline].value else "",
            restarts_jobs=row.restarts_failed_jobs(root),
            cluster=row.created_cluster(root),
            can_suspend=may_suspend and row.can_suspend(root),
            is_suspended=root[row.suspend].value is True,
            is_marked=is_marked,
            has_stopped=row.has_stopped(root),
        )
    except MalformedObjectError:
        return EvictionTerms(key=entry.key, uid=entry.uid, is_marked=is_marked)


def _job_terms(entry: WorkloadEntry, job: schema.Job, removal: Removal) -> EvictionTerms:
    loss, endings = pod_loss(job, removal), {}
    if loss.end:
        endings[ANY_ROLE] = _JOB_ENDS[loss.end]
    elif 0 in {loss.retries, loss.retries_per_index}:
        endings[ANY_ROLE] = _NO_RETRY
    return EvictionTerms(
        key=entry.key,
        uid=entry.uid,
        endings=endings,
        deadline=_DEADLINE if job.spec.active_deadline_seconds else "",
        completes_unfinished=loss.end is JobEnd.UNFINISHED,
    )
