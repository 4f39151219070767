"""All custom workload kinds. A kind that is listed here is read from files and from a live cluster."""

from typing import Final

from springtide.model.workload import HASH_LABEL
from springtide.wire.k8s.controllers.kind import WorkloadKind
from springtide.wire.k8s.controllers.operators import (
    jobset,
    kserve,
    kubeflow,
    kuberay,
    leader_worker_set,
    trainer,
    volcano,
)
from springtide.wire.k8s.workloads import WorkloadKey

TABLE: Final[tuple[WorkloadKind, ...]] = (
    *volcano.KINDS,
    *kubeflow.KINDS,
    *trainer.KINDS,
    *jobset.KINDS,
    *leader_worker_set.KINDS,
    *kuberay.KINDS,
    *kserve.KINDS,
)

WORKLOAD_KINDS: Final = {(row.group, row.kind): row for row in TABLE}
RUNTIME_KINDS: Final = tuple((row.group, kind) for row in TABLE for kind in row.runtimes)
CLUSTER_KINDS: Final = frozenset(row.cluster_kind for row in TABLE if row.cluster_kind)
"""The kinds that jobs create or select to run on."""
CLUSTER_JOB_KINDS: Final = frozenset(row.kind for row in TABLE if row.cluster_kind)
"""The kinds of those jobs."""
REVISION_LABELS: Final = {
    "Deployment": HASH_LABEL,
    "StatefulSet": "controller-revision-hash",
    **{row.kind: row.revision_label for row in TABLE if row.revision_label},
}
"""The label in which the old and the new pods of a rollout differ, by the kind of their workload."""
_PLAIN: Final = WorkloadKind(group="", kind="")


def row_of(key: WorkloadKey) -> WorkloadKind:
    """Return a workload's row. A kind outside the table gets one without any rule."""
    return WORKLOAD_KINDS.get(key[:2], _PLAIN)
