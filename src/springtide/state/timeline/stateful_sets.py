"""Which pods of a stored StatefulSet have an earlier template."""

from springtide.model.pod import Pod
from springtide.wire.k8s import schema
from springtide.wire.k8s.controllers.rollouts import ordinal_of
from springtide.wire.k8s.controllers.table import REVISION_LABELS
from springtide.wire.k8s.workloads import WorkloadEntry


def is_outdated(entry: WorkloadEntry, pod: Pod) -> bool:
    """Return whether a StatefulSet's rolling update has yet to replace a pod."""
    workload = entry.workload
    if not (isinstance(workload, schema.StatefulSet) and workload.status):
        return False
    strategy, revision = workload.spec.update_strategy, workload.status.update_revision
    if not revision or (strategy and strategy.type == "OnDelete"):
        return False
    partition = strategy.rolling_update.partition if strategy and strategy.rolling_update else 0
    is_updated = ordinal_of(pod) >= workload.spec.ordinals.start + (partition or 0)
    return is_updated and pod.labels.get(REVISION_LABELS["StatefulSet"], revision) != revision


def is_abandoned(entry: WorkloadEntry | None, pod: Pod) -> bool:
    """An ordered StatefulSet replaces no pod until all are ready, even the one that it would mend."""
    if entry is None or not isinstance(entry.workload, schema.StatefulSet):
        return False
    strategy = entry.workload.spec.update_strategy
    if strategy and strategy.type == "Recreate":
        return False
    return entry.workload.spec.pod_management_policy != "Parallel" and is_outdated(entry, pod)
