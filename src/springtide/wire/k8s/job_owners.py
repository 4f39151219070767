"""Marks the pods that do not show their job, which only their stored owners name.

A Ray pod names its RayCluster, but not the RayJob or RayService that made that. The mark is an
annotation of the record alone, and is never sent to a cluster.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from springtide.model.pod import Pod
from springtide.wire.k8s.controllers.pod_facts import inherited_facts
from springtide.wire.k8s.controllers.table import TABLE
from springtide.wire.k8s.kinds import API_KINDS
from springtide.wire.k8s.workloads import WorkloadEntry, WorkloadKey

_MARK: Final = "springtide.io/decoded-job"
_DELEGATING: Final = frozenset(row.kind for row in TABLE if row.delegates)
_MODELLED: Final = frozenset(kind.name for kind in API_KINDS)

Job = tuple[str, str]
"""A kind and a name, in the pod's namespace."""


def marked_job(pod: Pod) -> Job | None:
    if mark := pod.annotations.get(_MARK):
        kind, _, name = mark.partition("/")
        return kind, name
    return None


def find_jobs(
    workloads: Mapping[WorkloadKey, WorkloadEntry], pods: Sequence[Pod]
) -> dict[str, Job]:
    """Return the jobs of the pods that need a mark, by pod key."""
    return _delegated(workloads, pods) | _spawned(pods)


def with_marks(pods: Sequence[Pod], jobs: Mapping[str, Job]) -> tuple[Pod, ...]:
    # Pods that share their annotations must go on sharing them: later steps cache by identity.
    shared: dict[tuple[int, Job], dict[str, str]] = {}
    marked = []
    for pod in pods:
        if job := jobs.get(pod.key):
            annotations = {**pod.annotations, _MARK: "/".join(job)}
            annotations = shared.setdefault((id(pod.annotations), job), annotations)
            facts = inherited_facts(pod, parent_kind=job[0])
            marked.append(replace(pod, annotations=annotations, operator_facts=facts))
        else:
            marked.append(pod)
    return tuple(marked)


def _delegated(
    workloads: Mapping[WorkloadKey, WorkloadEntry], pods: Sequence[Pod]
) -> dict[str, Job]:
    """Find the pods of the stored workloads that leave them to a child, such as a JobSet."""
    parents = [key for key, entry in workloads.items() if key.kind in _DELEGATING and entry.uid]
    namespaces = {key.namespace for key in parents}
    if not namespaces:
        return {}
    from springtide.wire.k8s.controllers.ownership import Ownership  # noqa: PLC0415 - rarely needed

    owned = Ownership(
        {key: entry for key, entry in workloads.items() if key.namespace in namespaces},
        (pod for pod in pods if pod.namespace in namespaces),
    ).pods
    return {pod.key: (key.kind, key.name) for key in parents for pod in owned[key]}


def _spawned(pods: Sequence[Pod]) -> dict[str, Job]:
    """Find the pods of a pod whose owner is not modelled, such as the executors of a Spark driver."""
    children = [(pod, pod.owner.uid) for pod in pods if pod.owner and pod.owner.kind == "Pod"]
    owners = {pod.uid: pod.owner for pod in pods} if children else {}
    jobs = {}
    for pod, uid in children:
        if (owner := owners.get(uid)) and owner.kind not in _MODELLED:
            jobs[pod.key] = owner.kind, owner.name
    return jobs
