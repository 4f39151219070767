"""Relates pods to the workloads of the input."""

import re
from datetime import datetime
from functools import cached_property
from typing import Final

from springtide.base.kueue_keys import pod_group
from springtide.model.pod import Pod
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s.controllers.ownership import implied_owners
from springtide.wire.k8s.controllers.table import WORKLOAD_KINDS
from springtide.wire.k8s.job_endings import ended_condition
from springtide.wire.k8s.job_owners import (
    LABELLING_ROWS,
    SERVICE_KINDS,
    TOP_MARK,
    marked_job,
    outermost_job,
)
from springtide.wire.k8s.workloads import WorkloadEntry

_CRON_RUN: Final = re.compile(r"(.+)-([0-9]{8})")
_CRON_DELAY_S_MAX: Final = 30 * 86_400
_CHILD_KINDS: Final = frozenset({"Job", "StatefulSet", "ReplicaSet"})
_PARENT_LABELS: Final = {
    row.name_labels[0]: row.kind for row in LABELLING_ROWS if row.kind not in SERVICE_KINDS
}
_PARENT_ROWS: Final = [
    row for row in WORKLOAD_KINDS.values() if row.named_children and row.name_labels
]


def workload_name(pod: Pod) -> str:
    """Return `Kind/namespace/name` of the pod's job as its owner named it, or of the pod."""
    if job := marked_job(pod):
        return f"{job[0]}/{pod.namespace}/{job[1]}"
    owner, labels = pod.owner, pod.labels
    if owner is None:
        group = pod_group(labels, pod.annotations)
        group = group or next((link.name for link in pod.gang_links), "")
        return f"PodGroup/{pod.namespace}/{group}" if group else f"Pod/{pod.key}"
    for label, kind in _PARENT_LABELS.items() if owner.kind in _CHILD_KINDS else ():
        if label in labels:
            return f"{kind}/{pod.namespace}/{labels[label]}"
    # The names of other children are also those of workloads that users create themselves.
    implied = implied_owners(owner, labels) if owner.kind == "ReplicaSet" else iter(())
    kind, name = next(implied, (owner.kind, owner.name))
    return f"{kind}/{pod.namespace}/{name}"


def job_name(pod: Pod) -> str:
    """Like `workload_name`, but a child such as an MPIJob's launcher has the name of its parent.

    A dump of nodes and pods shows that parent only by the child's name, which a label confirms.
    """
    name = workload_name(pod)
    for row in _PARENT_ROWS:
        if pod.owner is None or name.partition("/")[0] not in row.named_children:
            continue
        parent = row.parent_name(pod.owner)
        if parent and parent in map(pod.labels.get, row.name_labels):
            return f"{row.kind}/{pod.namespace}/{parent}"
    return name


def top_name(pod: Pod) -> str:
    """Return the name under which the reports list a pod. It may cover several workloads."""
    kind, namespace, name = job_name(pod).split("/", 2)
    kind, name = marked_job(pod, TOP_MARK) or outermost_job(pod, (kind, name))
    return f"{kind}/{namespace}/{name}"


def cron_job(pod: Pod) -> str:
    """Name the pod's CronJob, or ''. Its Jobs end in the Unix minute for which they were due."""
    match = pod.owner and pod.owner.kind == "Job" and _CRON_RUN.fullmatch(pod.owner.name)
    if not match:
        return ""
    try:
        delay_s = datetime.fromisoformat(pod.created).timestamp() - 60 * int(match[2])
    except ValueError:
        return ""
    return match[1] if abs(delay_s) <= _CRON_DELAY_S_MAX else ""


class PodOwners:
    """Looks up where a pod comes from. The indexes are built on first use."""

    def __init__(self, decoded: DecodedInput) -> None:
        self._decoded = decoded

    def is_manifest(self, pod: Pod) -> bool:
        """Return whether the pod does not exist yet."""
        return not pod.node_name and pod.key not in self._stored_unbound

    def workload(self, pod: Pod) -> WorkloadEntry | None:
        """Return the pod's controller, if the input has it."""
        if pod.owner is None:
            return None
        named = self._by_name.get((pod.owner.kind, pod.namespace, pod.owner.name))
        return self._by_uid.get(pod.owner.uid, named)

    def named(self, kind: str, namespace: str, name: str) -> WorkloadEntry | None:
        return self._by_name.get((kind, namespace, name))

    def stored(self, kind: str, namespace: str, name: str) -> WorkloadEntry | None:
        """Like `named`, unless that is a manifest."""
        entry = self.named(kind, namespace, name)
        return None if entry is None or entry.is_manifest else entry

    def parent(self, entry: WorkloadEntry) -> WorkloadEntry | None:
        """Return the workload that owns another, if the input has it."""
        owners = (self._by_uid.get(item.uid) for item in entry.workload.metadata.owner_references)
        return next(filter(None, owners), None)

    def outermost(self, entry: WorkloadEntry) -> WorkloadEntry:
        """Return the last workload in the chain of owners, as far as the input has it."""
        seen = {entry.key}
        while (parent := self.parent(entry)) and parent.key not in seen:
            seen.add(parent.key)
            entry = parent
        return entry

    def has_ended(self, pod: Pod) -> bool:
        """Return whether a pod's controller reports that it has finished."""
        entry = self.workload(pod)
        return entry is not None and ended_condition(entry) is not None

    def family(self, workload: WorkloadEntry) -> list[WorkloadEntry]:
        """Return a stored workload, and then those that it owns at any depth."""
        members = [workload]
        for member in members:
            members += (item for item in self._children.get(member.uid, ()) if item not in members)
        return members

    @cached_property
    def _children(self) -> dict[str, list[WorkloadEntry]]:
        children: dict[str, list[WorkloadEntry]] = {}
        for entry in self._decoded.workloads.values():
            for owner in entry.workload.metadata.owner_references:
                children.setdefault(owner.uid, []).append(entry)
        return children | {"": []}

    @cached_property
    def _stored_unbound(self) -> frozenset[str]:
        return frozenset(pod.key for pod in self._decoded.pods if not pod.node_name)

    @cached_property
    def _by_uid(self) -> dict[str, WorkloadEntry]:
        return {entry.uid: entry for entry in self._decoded.workloads.values() if entry.uid}

    @cached_property
    def _by_name(self) -> dict[tuple[str, ...], WorkloadEntry]:
        return {key[1:]: entry for key, entry in self._decoded.workloads.items()}
