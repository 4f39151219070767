"""Reads the ranks of a job's pods and its fault handling from labels and annotations."""

from collections.abc import Mapping, Sequence
from itertools import count
from typing import Final

from springtide.model.gang_job import FaultMode, Recovery, RestartScope, SubhealthStrategy
from springtide.model.pod import Pod
from springtide.model.workload import HASH_LABEL
from springtide.wire.ascend.keys import RANK_ANNOTATION
from springtide.wire.errors import MalformedObjectError
from springtide.wire.k8s.controllers.pod_facts import LEADING_ROLES, index_of
from springtide.wire.k8s.gang_links import role_of
from springtide.wire.values import is_integer, parse_choice, parse_integer, parse_seconds

_PARTIAL_GANG_TIMEOUT: Final = "springtide.io/partial-gang-timeout"
_STATELESS_APPS: Final = frozenset({"mindie-ms-controller", "mindie-ms-coordinator"})


def read_recovery(labels: Mapping[str, str], annotations: Mapping[str, str]) -> Recovery:
    """Return a job's fault handling, or raise `MalformedObjectError`."""

    def label(key: str, default: str) -> tuple[str, str]:
        return labels.get(key) or default, f'metadata.labels["{key}"]'

    mode = parse_choice(*label("fault-scheduling", "off"), FaultMode)
    if labels.get("elastic-scheduling") == "on" or "ProcessRecoverStrategy" in annotations:
        mode = FaultMode.OFF
    return Recovery(
        mode=mode,
        subhealth=parse_choice(*label("subHealthyStrategy", "ignore"), SubhealthStrategy),
        scope=_restart_scope(labels, annotations),
        retries=parse_integer(*label("fault-retry-times", "0")),
        partial_gang_s=_partial_gang_timeout(labels, annotations),
    )


def _partial_gang_timeout(labels: Mapping[str, str], annotations: Mapping[str, str]) -> float:
    if _PARTIAL_GANG_TIMEOUT not in annotations:
        return 0
    field = f'metadata.annotations["{_PARTIAL_GANG_TIMEOUT}"]'
    timeout_s = parse_seconds(annotations[_PARTIAL_GANG_TIMEOUT], field)
    if timeout_s and HASH_LABEL in labels:
        reason = "the running replicas of a Deployment are never released; remove the annotation."
        raise MalformedObjectError(field, reason)
    return timeout_s


def _restart_scope(labels: Mapping[str, str], annotations: Mapping[str, str]) -> RestartScope:
    if (
        annotations.get("huawei.com/recover_policy_path") == "pod"
        or "ome.io/inferenceservice" in labels
        or labels.get("app") in _STATELESS_APPS
    ):
        return RestartScope.POD_ONLY
    if labels.get("process-recover-enable") == "on":
        return RestartScope.PROCESS
    return RestartScope.ESCALATING if labels.get("pod-rescheduling") == "on" else RestartScope.JOB


def read_ranks(pods: Sequence[Pod]) -> dict[str, int]:
    """Return the ranks of a job's accelerator pods by uid. Live pods get distinct ranks.

    The rank annotation decides, then the controller's index. Other pods take the lowest free ranks,
    so that a replacement inherits the rank of the pod that it replaces.
    """
    annotated = {
        pod.uid: int(text)
        for pod in pods
        if is_integer(text := pod.annotations.get(RANK_ANNOTATION, ""))
    }
    preset = annotated if len(annotated) == len(pods) else _global_indexes(pods) | annotated
    ranks: dict[str, int] = {}
    used: set[int] = set()
    unranked, ended = [], []
    for pod in sorted(pods, key=lambda pod: (not pod.node_name, len(pod.name), pod.name)):
        rank = preset.get(pod.uid)
        if pod.is_terminating or pod.is_finished:
            ended.append(pod)
        elif rank is None or rank in used:
            unranked.append(pod)
        else:
            ranks[pod.uid] = rank
            used.add(rank)
    unranked.sort(key=lambda pod: (not pod.node_name, _role_order(role_of(pod))))
    free = (rank for rank in count() if rank not in used)
    ranks |= {pod.uid: next(free) for pod in unranked}
    bound = {ranks[pod.uid] for pod in pods if pod.node_name and pod.uid in ranks}
    free = (rank for rank in count() if rank not in bound)
    return ranks | {pod.uid: preset[pod.uid] if pod.uid in preset else next(free) for pod in ended}


def _global_indexes(pods: Sequence[Pod]) -> dict[str, int]:
    """Return the controller's indexes, which restart in each role, as one sequence."""
    by_role: dict[str, dict[str, int]] = {}
    for pod in pods:
        if is_integer(text := index_of(pod)):
            by_role.setdefault(role_of(pod), {})[pod.uid] = int(text)
    indexes: dict[str, int] = {}
    offset = 0
    for role in sorted(by_role, key=_role_order):
        indexes |= {uid: offset + index for uid, index in by_role[role].items()}
        offset += max(by_role[role].values()) + 1
    return indexes


def _role_order(role: str) -> tuple[bool, str]:
    return role.lower() not in LEADING_ROLES, role
