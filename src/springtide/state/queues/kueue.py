"""Kueue's decisions on an input. `state.kueue` is loaded only if something in it refers to Kueue."""

from typing import TYPE_CHECKING

from springtide.base.kueue_keys import ADMISSION_GATE, QUEUE_LABEL
from springtide.state.cluster_state import ClusterState
from springtide.wire.documents import DecodedInput

if TYPE_CHECKING:
    from springtide.state.kueue.decisions import KueueDecisions


def kueue_decisions(decoded: DecodedInput, state: ClusterState) -> KueueDecisions | None:
    """Return Kueue's decisions on the jobs that have unscheduled pods, if there are any."""
    blocked = [pod for pod, _ in state.snapshot.blocked]
    owners = (entry.workload.metadata for entry in decoded.workloads.values())
    if not (
        decoded.kueue
        or decoded.kueue_config
        or any(ADMISSION_GATE in pod.spec.scheduling_gates for pod in blocked)
        or any(QUEUE_LABEL in pod.labels for pod in decoded.manifests)
        or (decoded.manifests and any(QUEUE_LABEL in owner.labels for owner in owners))
    ):
        return None
    from springtide.state.kueue.decisions import KueueDecisions  # noqa: PLC0415
    from springtide.state.kueue.jobs import find_jobs  # noqa: PLC0415

    jobs = find_jobs(decoded, (*state.snapshot.pending, *blocked))
    groups = state.snapshot.groups
    return KueueDecisions(decoded, jobs, groups) if jobs or decoded.held_jobs else None
