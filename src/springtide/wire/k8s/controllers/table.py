"""All custom workload kinds, from the rows of `table.yaml`."""

from importlib import import_module
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import asdict

from springtide.model.workload import HASH_LABEL
from springtide.wire.k8s.controllers.kind import WorkloadKind
from springtide.wire.k8s.controllers.operators.jobset import JobSet
from springtide.wire.k8s.controllers.operators.leader_worker_set import LeaderWorkerSet
from springtide.wire.k8s.workloads import WorkloadKey


def _with_rules(row: WorkloadKind) -> WorkloadKind:
    if not row.rules:
        return row
    module, name = row.rules.split(".")
    rules: type[WorkloadKind] = getattr(import_module(f"{__package__}.operators.{module}"), name)
    return rules(**asdict(row))


_ROWS: Final = msgspec.json.decode(
    Path(__file__).with_suffix(".json").read_bytes(), type=list[WorkloadKind]
)
TABLE: Final = tuple(map(_with_rules, _ROWS))
"""A kind comes after those that it creates."""
JOB_SET: Final = next(row for row in TABLE if isinstance(row, JobSet))
LEADER_WORKER_SET: Final = next(row for row in TABLE if isinstance(row, LeaderWorkerSet))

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
