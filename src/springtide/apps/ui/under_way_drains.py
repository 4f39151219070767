"""The replicas that drain, from the labels and marks that members and sidecars put on their pods."""

import re
from collections import Counter, defaultdict
from collections.abc import Sequence
from typing import Final

import msgspec

from springtide.base.annotations import REPLICA
from springtide.base.timestamps import parse_timestamp
from springtide.model.capacity_request import TemplateRef
from springtide.model.deletion_costs import LOAD_COST_ANNOTATION
from springtide.model.pod import Pod
from springtide.replicas.model.member import READY_LABEL, TARGET_LABEL
from springtide.replicas.wire.pod_marks import (
    WORK_LEFT,
    WorkLeft,
    decode_drained_at,
    decode_work_left,
)
from springtide.state.pod_owners import PodOwners, workload_name
from springtide.wire.documents import DecodedInput
from springtide.wire.k8s import schema
from springtide.wire.k8s.objects import replica_sets
from springtide.wire.k8s.workloads import revision_of

OVERDUE_S: Final = 300
"""A pod that outlasts its grace period by this long is held by a finalizer or a dead node."""
_DESIRED: Final = "deployment.kubernetes.io/desired-replicas"
_SIDECAR_MARKS: Final = (REPLICA, LOAD_COST_ANNOTATION, WORK_LEFT)


class DrainingPod(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """`work` is None if it is unknown. A deleted pod is killed at the Unix time `deadline_s`."""

    pod: str
    node: str
    work: WorkLeft | None
    deadline_s: float


class DrainingWorkload(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """`current` counts its pods, with those that drain. `desired` is its `spec.replicas`."""

    workload: str
    current: int
    desired: int | None
    pods: Sequence[DrainingPod]


def draining_workloads(decoded: DecodedInput, now_s: float) -> list[DrainingWorkload]:
    draining, namespaces = defaultdict(list), set()
    for pod in decoded.pods:
        is_leaving = pod.is_terminating or pod.labels.get(TARGET_LABEL) == "0"
        if is_leaving and _still_drains(pod, now_s):
            namespaces.add(pod.namespace)
            draining[workload_name(pod)].append(
                DrainingPod(
                    pod=pod.name,
                    node=pod.node_name,
                    work=decode_work_left(pod.annotations),
                    deadline_s=parse_timestamp(pod.deleted),
                )
            )
    if not draining:
        return []
    nearby = (pod for pod in decoded.pods if pod.namespace in namespaces and not pod.is_finished)
    counts, owners = Counter(map(workload_name, nearby)), PodOwners(decoded)
    return [
        DrainingWorkload(
            workload=name,
            current=counts[name],
            desired=_desired(name, owners, decoded),
            pods=draining[name],
        )
        for name in sorted(draining)
    ]


def _still_drains(pod: Pod, now_s: float) -> bool:
    if pod.is_finished or decode_drained_at(pod.annotations):
        return False
    if pod.is_terminating and now_s > parse_timestamp(pod.deleted) + OVERDUE_S:
        return False
    # A member stays Ready for as long as it may hold state.
    if READY_LABEL in pod.labels:
        return pod.labels[READY_LABEL] == "1"
    return pod.is_terminating and any(key in pod.annotations for key in _SIDECAR_MARKS)


def _desired(name: str, owners: PodOwners, decoded: DecodedInput) -> int | None:
    kind, namespace, short_name = name.split("/", 2)
    entry = owners.stored(kind, namespace, short_name)
    if entry and isinstance(entry.workload, schema.Deployment | schema.StatefulSet):
        return entry.workload.spec.replicas
    # Of a live Deployment, only the ReplicaSets are read.
    parts = replica_sets(decoded.workloads, namespace, TemplateRef(kind, short_name))
    current = max(parts, key=revision_of, default=None)
    text = current.workload.metadata.annotations.get(_DESIRED, "") if current else ""
    return int(text) if re.fullmatch("[0-9]{1,9}", text) else None
